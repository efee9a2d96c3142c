// Package redact keeps the keys in a target's URL, headers and body out of errors, which reach the log, /status, dead
// letters and other targets. It recognises a key by its form, so it does not hide a short or plain word.
package redact

import (
	"bytes"
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"sluice/core/secret"
)

var origin = regexp.MustCompile(`^([\w+.-]+://)[^/?#]*`)

// URL returns the scheme and the host of a URL that may be malformed, for an error message.
func URL(text string) string {
	m := origin.FindStringSubmatch(text)
	switch {
	case m == nil:
		return secret.Redacted
	case strings.Contains(text, "@"): // a password can contain the slash that seems to end the host
		return m[1] + secret.Redacted
	case len(m[0]) < len(text):
		return m[0] + "/" + secret.Redacted
	}
	return text
}

const (
	// Shorter text, such as a version or a port, occurs in responses by chance.
	keyBytesMin = 6
	// A word without a digit is a key only if it is longer than the field names of common APIs.
	plainKeyBytesMin = 24
)

var word = regexp.MustCompile(`[\w%+~-]+`)

// Response removes the configured keys from a service's response. Services quote the request, as in
// "Cannot POST /hooks/abc123". The URL, the headers and the body may be templates.
func Response(response []byte, address string, headers map[string]string, body string) []byte {
	path, _, _ := strings.Cut(origin.ReplaceAllString(address, ""), "#")
	texts := []string{path, body}
	for _, value := range headers {
		texts = append(texts, value)
	}
	path, query, _ := strings.Cut(path, "?")
	keys := []string{strings.Trim(path, "/"), query}
	for _, w := range word.FindAllString(strings.Join(texts, " "), -1) {
		if len(w) >= plainKeyBytesMin || strings.ContainsAny(w, "0123456789") {
			keys = append(keys, w)
		}
	}
	for _, key := range slices.Clone(keys) {
		if plain, err := url.PathUnescape(key); err == nil && plain != key {
			keys = append(keys, plain)
		}
	}
	slices.SortFunc(keys, func(a, b string) int { return cmp.Compare(len(b), len(a)) }) // one may contain another
	for _, key := range keys {
		if len(key) >= keyBytesMin {
			response = bytes.ReplaceAll(response, []byte(key), []byte(secret.Redacted))
		}
	}
	return response
}
