// Package form decodes URL-encoded forms such as tempf=44.6&humidity=81, which weather stations and modems send.
package form

import (
	"bytes"
	"errors"
	"net/url"
	"strings"

	"sluice/core/payload"
	"sluice/core/payload/document"
)

// Format implements payload.Syntax.
type Format struct{}

// Name implements payload.Format.
func (Format) Name() string { return "form" }

// Detect reports whether the payload is at least two pairs of a name and a value, in printable ASCII without spaces.
func (Format) Detect(in *payload.Input) bool {
	data := bytes.TrimSuffix(payload.Trim(in.Value), []byte("&"))
	if bytes.IndexByte(data, '&') < 0 || bytes.ContainsFunc(data, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return false
	}
	for pair := range bytes.SplitSeq(data, []byte("&")) {
		if name, _, ok := bytes.Cut(pair, []byte("=")); !ok || len(name) == 0 || bytes.ContainsAny(name, `?/:;,"<`) {
			return false
		}
	}
	return true
}

var errEscape = errors.New("invalid form: a percent sign must be followed by two hexadecimal digits")

// ParseIn returns an object with the text of each field, in their order.
func (Format) ParseIn(_ *payload.Arena, data []byte) (*payload.Node, error) {
	doc := &payload.Node{Shape: payload.Object}
	for pair := range strings.SplitSeq(string(payload.Trim(data)), "&") {
		rawName, rawValue, _ := strings.Cut(pair, "=")
		name, nameErr := url.QueryUnescape(rawName)
		value, valueErr := url.QueryUnescape(rawValue)
		switch {
		case nameErr != nil || valueErr != nil:
			return nil, errEscape
		case len(doc.Children) >= payload.FieldsMax:
			return nil, payload.ErrTooManyFields
		case name != "":
			field := payload.Node{Key: name, Shape: payload.Scalar, Value: payload.String(value)}
			doc.Children = append(doc.Children, field)
		}
	}
	return doc, nil
}

// Decode implements payload.Format.
func (Format) Decode(in *payload.Input, out *payload.Batch) error {
	document.Extract(in, out)
	return nil
}
