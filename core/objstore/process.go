package objstore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"strings"
	"time"
	"unicode"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"gopkg.in/ini.v1"
)

// credentialProcess returns the words of the profile's credential_process. It returns nil if there is none, or if the
// profile has keys or single sign-on, which come first.
func (c *config) credentialProcess() ([]string, error) {
	verbatim := ini.LoadOptions{IgnoreInlineComment: true, PreserveSurroundedQuote: true}
	keys, err := c.configSection(verbatim)
	if err != nil {
		return nil, err
	}
	shared, err := c.loadINI("AWS_SHARED_CREDENTIALS_FILE", "credentials", verbatim)
	if err != nil {
		return nil, err
	}
	maps.Copy(keys, shared.Section(c.env(profileVariable)).KeysHash())
	if keys["aws_access_key_id"] != "" || keys["sso_role_name"] != "" {
		return nil, nil
	}
	words, ok := splitCommand(keys["credential_process"])
	if !ok {
		return nil, fmt.Errorf("%s: credential_process in profile %q has an unclosed quote", profileVariable,
			c.env(profileVariable))
	}
	return words, nil
}

// splitCommand splits a line as a POSIX shell and the AWS CLI do, without expansions. The container image has no shell.
func splitCommand(line string) (words []string, ok bool) {
	var word strings.Builder
	var quote rune
	inWord, escaped := false, false
	for _, c := range line {
		switch {
		case escaped:
			if quote == '"' && c != '"' && c != '\\' {
				word.WriteByte('\\')
			}
			word.WriteRune(c)
			escaped = false
		case c == '\\' && quote != '\'':
			inWord, escaped = true, true
		case quote != 0 && c == quote:
			quote = 0
		case quote == 0 && (c == '"' || c == '\''):
			inWord, quote = true, c
		case quote == 0 && c == '#' && !inWord:
			return words, true
		case quote != 0 || !unicode.IsSpace(c):
			inWord = true
			word.WriteRune(c)
		case inWord:
			words, inWord = append(words, word.String()), false
			word.Reset()
		}
	}
	if inWord {
		words = append(words, word.String())
	}
	return words, quote == 0 && !escaped
}

// process gets credentials from a program. The client's own provider splits the command at every space, and rejects
// one without arguments.
type process struct {
	credentials.Expiry
	command   []string
	permanent bool // the program has returned credentials that do not expire
}

func (p *process) IsExpired() bool { return !p.permanent && p.Expiry.IsExpired() }

func (p *process) Retrieve() (credentials.Value, error) {
	return p.RetrieveWithCredContext(&credentials.CredContext{})
}

func (p *process) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	ctx, cancel := context.WithTimeout(cmp.Or(cc.Context, context.Background()), credentialsTimeout)
	defer cancel()
	command := exec.CommandContext(ctx, p.command[0], p.command[1:]...)
	command.WaitDelay = time.Second // its children may keep the output open
	text, err := command.Output()
	if failure, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%w: %.200q", err, strings.TrimSpace(string(failure.Stderr)))
	}
	if err != nil {
		return credentials.Value{}, fmt.Errorf("run credential_process %s: %w", p.command[0], err)
	}
	var out struct {
		AccessKeyID, SecretAccessKey, SessionToken string
		Expiration                                 time.Time
	}
	if json.Unmarshal(text, &out) != nil { // the decoder's message could quote a secret
		return credentials.Value{}, fmt.Errorf("credential_process %s must print a JSON object with AccessKeyId, "+
			"SecretAccessKey and optionally SessionToken and Expiration (RFC 3339)", p.command[0])
	}
	p.permanent = out.Expiration.IsZero()
	p.SetExpiration(out.Expiration, credentials.DefaultExpiryWindow)
	return credentials.Value{AccessKeyID: out.AccessKeyID, SecretAccessKey: out.SecretAccessKey,
		SessionToken: out.SessionToken, Expiration: out.Expiration, SignerType: credentials.SignatureV4}, nil
}
