package conf

import (
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// secretPlace stands in a template where a secret is put in, as in "Bearer {secret}".
const secretPlace = "{secret}"

const (
	secretWords = `password|passphrase|secret|token|credentials?|api-?key|privatekey|authorization|cookie`
	// secretFields are names of headers and URL parameters. Unlike a setting, a "key" among them is not a file.
	secretFields = `(?:[\w.-]*(?:` + secretWords + `|accesskey|authkey|signature)|` +
		`(?:[\w.-]*[_.-])?(?:key|sig|auth|pass|passwd|pwd|jwt)|code)`
)

var (
	// secretName matches the names of values that must not be shown. Names of files that hold secrets are shown.
	secretName   = regexp.MustCompile(`(?i)(` + secretWords + `)$`)
	secretHeader = regexp.MustCompile(`(?i)\.headers\.` + secretFields + `$`)
	// secretParameter matches a secret in a query or a form, unless its value is a placeholder.
	secretParameter = regexp.MustCompile(`(?i)((?:^|[?&])` + secretFields + `=)[^&{][^&]*`)
	// passwordPair matches a password in a PostgreSQL connection string of key=value pairs.
	passwordPair = regexp.MustCompile(`(?is)(password\s*=\s*)(?:'(?:\\.|[^'\\])*'|(?:\\.|\S)+)`)
	// userinfo matches the password of a URL. The user name and the password may both contain @.
	userinfo = regexp.MustCompile(`(://[^/:\s]*):[^/\s]*@`)
	// plainUserinfo is the subset of userinfo that gateways reject in a remote configuration.
	plainUserinfo = regexp.MustCompile(`://[^/:@\s]*:[^/@\s]*@`)
	urlScheme     = regexp.MustCompile(`^[\w+.-]+://`)
	// webhookURL matches the settings in which the path of a URL usually is the credential.
	webhookURL = regexp.MustCompile(`(^|\.)(slack|teams|webhook)(\.url)?$`)
	afterHost  = regexp.MustCompile(`(://[^/?]*)[/?].+`)
	// sinkURL matches the URL of an HTTP sink. Collectors take a key in its path.
	sinkURL = regexp.MustCompile(`(^|\.)http\.url$|connectors\.http$`)
	urlPath = regexp.MustCompile(`^([^/]*://[^/?]*)/[^?]+`)
	// secretMember matches a secret in a JSON body, unless its value has a placeholder.
	secretMember = regexp.MustCompile(`(?i)("(?:` + secretFields + `|\w*key)"\s*:\s*")(?:\\.|[^"\\{])+"`)
	// redactedPart matches a redacted path or parameter, which would otherwise pass for a part of a valid URL.
	redactedPart = regexp.MustCompile(`(/|=\s*|"\s*:\s*")` + Redacted)
)

// redactValue returns the value of the setting at path without its secrets.
func redactValue(path, value string) string {
	literal := value != "" && !strings.Contains(value, secretPlace)
	switch {
	case literal && (secretName.MatchString(path) || secretHeader.MatchString("."+path)):
		return Redacted
	case literal && (webhookURL.MatchString(path) || sinkURL.MatchString(path)) && !strings.Contains(value, "://"):
		return Redacted // malformed, so any part may be the key
	case sinkURL.MatchString(path):
		value = secretParameter.ReplaceAllString(urlPath.ReplaceAllString(value, "${1}/"+Redacted), "${1}"+Redacted)
	case literal && webhookURL.MatchString(path):
		value = afterHost.ReplaceAllString(value, "${1}/"+Redacted)
	case urlScheme.MatchString(value), strings.HasSuffix(path, ".body"):
		value = secretParameter.ReplaceAllString(value, "${1}"+Redacted)
		value = secretMember.ReplaceAllString(value, "${1}"+Redacted+`"`)
	default:
		value = passwordPair.ReplaceAllString(value, "${1}"+Redacted)
	}
	return userinfo.ReplaceAllString(value, "${1}:"+Redacted+"@")
}

func redact(root *yaml.Node) {
	walk(root, "", func(path string, n *yaml.Node) {
		if value := redactValue(path, n.Value); value != n.Value {
			*n = yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: value}
		}
	})
}

// Secret returns the name of the first setting in a file's text that holds a secret, "" when there is none.
// Gateways also apply it to their stored remote configuration, so it must accept what earlier releases accepted.
func Secret(text []byte) string {
	return findSetting(text, func(path, value string) bool {
		return secretName.MatchString(path) || plainUserinfo.MatchString(value)
	})
}

// SecretURL returns the name of the first setting in a file's text whose URL contains a secret, "" when there is none.
func SecretURL(text []byte) string {
	return findSetting(text, func(path, value string) bool {
		return urlScheme.MatchString(value) && redactValue(path, value) != value
	})
}

// findSetting returns the path of the first non-empty value that matches.
func findSetting(text []byte, match func(path, value string) bool) (found string) {
	var document yaml.Node
	if yaml.Unmarshal(text, &document) != nil {
		return "" // Parse reports the error
	}
	walk(&document, "", func(path string, n *yaml.Node) {
		if found == "" && match(path, n.Value) {
			found = path
		}
	})
	return found
}

// walk visits each non-empty value with the path of its setting. Paths have no list indexes.
func walk(n *yaml.Node, path string, visit func(path string, n *yaml.Node)) {
	if n.Value != "" {
		visit(strings.TrimPrefix(path, "."), n)
	}
	for i, child := range n.Content {
		if n.Kind != yaml.MappingNode {
			walk(child, path, visit)
		} else if i%2 == 1 {
			walk(child, path+"."+n.Content[i-1].Value, visit)
		}
	}
}
