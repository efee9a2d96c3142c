package api

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// object is one in JSON.
type object = map[string]any

// describe returns the OpenAPI 3.1 description of routes.
func describe(routes []Route, version string) []byte {
	s := schemas{}
	paths := object{}
	for i := range routes {
		r := &routes[i]
		path := "/" + r.Path
		if paths[path] == nil {
			paths[path] = object{}
		}
		paths[path].(object)[strings.ToLower(r.Method)] = r.describe(s)
	}
	failure := s.of(reflect.TypeFor[Failure]())
	text, err := json.Marshal(object{
		"openapi": "3.1.0",
		"info": object{"title": "Sluice", "version": version,
			"description": "The administration API of a Sluice cluster. Requests are authorized with the caller's ACLs. " +
				"Changes require the header Content-Type: application/json."},
		"servers": []object{{"url": strings.TrimSuffix(Prefix, "/")}},
		"paths":   paths,
		"components": object{"schemas": s, "securitySchemes": object{
			"basic": object{"type": "http", "scheme": "basic"}, "bearer": object{"type": "http", "scheme": "bearer"}},
			"responses": object{"Failure": object{"description": "The call failed.", "content": object{"application/json": object{"schema": failure}}}}},
		"security": []object{{}, {"basic": []string{}}, {"bearer": []string{}}},
	})
	if err != nil {
		panic("BUG: encode the OpenAPI document as JSON: " + err.Error())
	}
	return text
}

func (r *Route) describe(s schemas) object {
	noun, _, _ := strings.Cut(r.Path, "/")
	out := object{
		"summary": r.Summary, "operationId": r.id(), "tags": []string{noun},
		"responses": object{
			"200":     object{"description": "Done.", "content": object{"application/json": object{"schema": s.of(r.answer)}}},
			"default": object{"$ref": "#/components/responses/Failure"},
		},
	}
	parameters := []object{}
	for part := range strings.SplitSeq(r.Path, "/") {
		if name, ok := strings.CutPrefix(part, "{"); ok {
			parameters = append(parameters, object{"name": strings.TrimSuffix(name, "}"), "in": "path", "required": true, "schema": object{"type": "string"}})
		}
	}
	for _, p := range r.Parameters {
		parameters = append(parameters, object{"name": p.Name, "in": "query", "description": p.Text, "schema": p.schema()})
	}
	if len(parameters) > 0 {
		out["parameters"] = parameters
	}
	if r.body != nil {
		out["requestBody"] = object{"required": true, "content": object{"application/json": object{"schema": s.of(r.body)}}}
	}
	return out
}

// id is a name for the functions that generators make: GET topics/{topic}/messages is getTopicsTopicMessages.
func (r *Route) id() string {
	id := strings.ToLower(r.Method)
	for _, word := range strings.FieldsFunc(r.Path, func(c rune) bool { return !unicode.IsLetter(c) }) {
		id += capital(word)
	}
	return id
}

func capital(word string) string {
	first, size := utf8.DecodeRuneInString(word)
	return string(unicode.ToUpper(first)) + word[size:]
}

func (p *Parameter) schema() object {
	out := object{"type": "string", "default": p.Default}
	switch p.Default.(type) {
	case int:
		out["type"], out["minimum"], out["maximum"] = "integer", 0, p.Most
	case bool:
		out["type"] = "boolean"
	}
	if len(p.Words) > 0 {
		out["enum"] = p.Words
	}
	return out
}

// schemas are those of Go's types in their JSON form, by name.
type schemas map[string]any

var (
	timeType = reflect.TypeFor[time.Time]()
	rawType  = reflect.TypeFor[json.RawMessage]()
)

func (s schemas) of(t reflect.Type) object {
	switch {
	case t == timeType:
		return object{"type": "string", "format": "date-time"}
	case t == rawType || t.Kind() == reflect.Interface:
		return object{}
	}
	switch t.Kind() {
	case reflect.Pointer:
		return object{"anyOf": []object{s.of(t.Elem()), {"type": "null"}}}
	case reflect.String:
		return object{"type": "string"}
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.Float32, reflect.Float64:
		return object{"type": "number"}
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64, reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return object{"type": "integer"}
	case reflect.Map:
		return object{"type": "object", "additionalProperties": s.of(t.Elem())}
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Uint8 {
			return object{"type": "string", "contentEncoding": "base64"}
		}
		return object{"type": "array", "items": s.of(t.Elem())}
	case reflect.Struct:
		return s.named(t)
	}
	panic(fmt.Sprintf("BUG: Go type %v has no OpenAPI schema", t))
}

// named adds the schema of a struct to the others and refers to it.
func (s schemas) named(t reflect.Type) object {
	if t.Name() == "" {
		return s.structure(t)
	}
	name, _, _ := strings.Cut(capital(t.Name()), "[") // without type arguments
	if s[name] == nil {
		s[name] = object{}
		s[name] = s.structure(t)
	}
	return object{"$ref": "#/components/schemas/" + name}
}

func (s schemas) structure(t reflect.Type) object {
	properties, required := object{}, []string{}
	s.fields(t, properties, &required)
	out := object{"type": "object", "properties": properties}
	if len(required) > 0 {
		out["required"] = required
	}
	return out
}

// fields adds those of a struct, and of structs that are embedded in it, as encoding/json does.
func (s schemas) fields(t reflect.Type, properties object, required *[]string) {
	for i := range t.NumField() {
		f := t.Field(i)
		tag, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case f.Anonymous && tag == "":
			s.fields(f.Type, properties, required)
		case !f.IsExported() || tag == "-":
		default:
			if tag == "" {
				tag = f.Name
			}
			properties[tag] = s.of(f.Type)
			if !strings.Contains(options, "omit") {
				*required = append(*required, tag)
			}
		}
	}
}
