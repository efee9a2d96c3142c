package confluent

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"mime"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/valyala/fasthttp"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"sluice/core/schema"
	"sluice/core/schema/registry"
)

// mediaTypes are those of requests and responses, the preferred one first.
var mediaTypes = [...]string{
	"application/vnd.schemaregistry.v1+json", "application/vnd.schemaregistry+json", "application/json",
}

// negotiate returns the media type for an Accept header. If none is acceptable, it returns the preferred one and false.
func negotiate(accept string) (mediaType string, ok bool) {
	mediaType, best := mediaTypes[0], 0.0
	for item := range strings.SplitSeq(accept, ",") {
		name, parameters, _ := strings.Cut(strings.ToLower(strings.ReplaceAll(item, " ", "")), ";")
		quality := 1.0
		if _, text, found := strings.Cut(";"+parameters, ";q="); found {
			text, _, _ = strings.Cut(text, ";")
			quality, _ = strconv.ParseFloat(text, 64)
		}
		if name == "" || name == "application/*" || strings.HasPrefix(name, "*") {
			name = mediaTypes[0]
		}
		if quality > best && slices.Contains(mediaTypes[:], name) {
			mediaType, best = name, quality
		}
	}
	return mediaType, best > 0
}

// request is a request that matched a route.
type request struct {
	ctx      context.Context
	registry *registry.Registry
	who      registry.Caller
	http     *fasthttp.RequestCtx
	path     map[string]string // by the placeholder in the route
}

func (r *request) subject() string { return r.path["{subject}"] }

func (r *request) query(name string) string { return string(r.http.QueryArgs().Peek(name)) }

// flag ignores case, because Python clients send True.
func (r *request) flag(name string) bool { return strings.EqualFold(r.query(name), "true") }

// version returns the version in the path, or 0 if the route has none.
func (r *request) version() (int32, error) {
	text, ok := r.path["{version}"]
	if !ok {
		return 0, nil
	}
	if strings.EqualFold(text, "latest") || text == "-1" {
		return schema.Latest, nil
	}
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 1 {
		return 0, schema.Errorf(schema.InvalidVersion, "The specified version '%s' is not a valid version id. "+
			"Allowed values are between [1, 2^31-1] and the string \"latest\"", text)
	}
	return int32(n), nil
}

func (r *request) id() (int32, error) {
	n, err := strconv.ParseInt(r.path["{id}"], 10, 32)
	if err != nil {
		return 0, httpError(http.StatusNotFound)
	}
	return int32(n), nil
}

// page returns the part of a list that the parameters offset and limit select. It is never nil.
func page[T any](r *request, list []T) []T {
	offset, _ := strconv.Atoi(r.query("offset"))
	list = list[min(max(offset, 0), len(list)):]
	if limit, _ := strconv.Atoi(r.query("limit")); limit > 0 {
		list = list[:min(limit, len(list))]
	}
	return append([]T{}, list...)
}

// decode reads the body. Unknown fields are ignored, as in Confluent's registry.
func (r *request) decode(into any) error {
	if header := string(r.http.Request.Header.ContentType()); header != "" {
		name, _, _ := mime.ParseMediaType(header)
		if !slices.Contains(mediaTypes[:], name) && name != "application/octet-stream" {
			return httpError(http.StatusUnsupportedMediaType)
		}
	}
	var body []byte
	var err error
	if stream := r.http.RequestBodyStream(); stream != nil {
		body, err = io.ReadAll(io.LimitReader(stream, bodyBytesMax+1))
	}
	if len(body) > bodyBytesMax {
		return schema.Errorf(http.StatusRequestEntityTooLarge, "The request has more than %d bytes.", bodyBytesMax)
	}
	if err != nil {
		return schema.Errorf(http.StatusBadRequest, "The request body is incomplete: %v", err)
	}
	if body, _, err = transform.Bytes(unicode.BOMOverride(transform.Nop), body); err == nil {
		err = json.Unmarshal(body, into)
	}
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		if wrong.Field == "" {
			return schema.Errorf(http.StatusUnprocessableEntity, "The request body must be a JSON object.")
		}
		return schema.Errorf(http.StatusUnprocessableEntity, "The field %q must not be a JSON %s.", wrong.Field,
			wrong.Value)
	}
	if err != nil {
		return schema.Errorf(http.StatusBadRequest, "The request body is not valid JSON: %v", err)
	}
	return nil
}

// schemaBody is the body of a registration, a lookup or a compatibility check.
type schemaBody struct {
	Schema     string             `json:"schema"`
	Type       string             `json:"schemaType"`
	References []schema.Reference `json:"references"`
	ID         int32              `json:"id"`
	Version    int32              `json:"version"`
	GUID       string             `json:"guid"`
	Metadata   any                `json:"metadata"`
	RuleSet    any                `json:"ruleSet"`
}

func (r *request) registration() (registry.Registration, error) {
	var b schemaBody
	switch err := r.decode(&b); {
	case err != nil:
		return registry.Registration{}, err
	case !isEmpty(b.RuleSet):
		return registry.Registration{}, schema.Errorf(schema.InvalidRuleSet,
			"Rule sets are not supported: remove the field ruleSet.")
	case !isEmpty(b.Metadata):
		return registry.Registration{}, schema.Errorf(schema.InvalidSchema,
			"Schema metadata is not supported: remove the field metadata.")
	}
	return registry.Registration{
		Subject: r.subject(), ID: max(b.ID, 0), Version: max(b.Version, 0), GUID: b.GUID,
		Draft: registry.Draft{Type: b.Type, Text: b.Schema, References: b.References, Normalize: r.flag("normalize")},
	}, nil
}

// isEmpty reports whether a JSON value has no content at any depth. Clients send such values for unused features.
func isEmpty(value any) bool {
	switch v := value.(type) {
	case map[string]any:
		for _, member := range v {
			if !isEmpty(member) {
				return false
			}
		}
		return true
	case []any:
		return len(v) == 0
	}
	return value == nil || value == "" || value == false
}
