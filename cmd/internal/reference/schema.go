package reference

import (
	"bytes"
	"encoding/json"
	"reflect"
	"regexp"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

// object is a JSON object.
type object = map[string]any

// The loader also accepts numbers and booleans in quotes, and numbers with leading zeros, which some editors take for
// text.
const (
	numberPattern   = `^[-+]?[0-9.][0-9a-fA-Fxo_.+-]*$`
	sizePattern     = `^-?[0-9][0-9_.]* ?([kKmMgGtT][iI]?)?[bB]?(/s)?$`
	durationPattern = `^(0|-?([0-9.]+ ?[a-zµ]+ ?)+)$`
	booleanPattern  = `^([Tt]rue|TRUE|[Ff]alse|FALSE|[Yy](es|ES)?|[Nn][Oo]?|[Oo]([Nn]|ff|FF))$`
)

// Schema returns the JSON Schema of a file. It checks names and types; the ranges are left to `sluice config check`.
func (t *Setting) Schema(title string) string {
	definitions := object{}
	root := t.schemaOf(t.value.Type(), definitions)
	root["$schema"], root["title"] = "http://json-schema.org/draft-07/schema#", title
	if len(definitions) > 0 {
		root["definitions"] = definitions
	}
	return indented(root)
}

func indented(document object) string {
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	if err := e.Encode(document); err != nil {
		panic("BUG: encode a generated document: " + err.Error())
	}
	return listOfWords.ReplaceAllStringFunc(text.String(), oneLine)
}

var listOfWords = regexp.MustCompile(`\[\n(\s+"\w+",?\n)+\s*\]`)

// schemaOf describes the setting's type, or that of its elements. An empty value keeps the default, so null is valid.
func (t *Setting) schemaOf(of reflect.Type, definitions object) object {
	switch zero := reflect.Zero(of); {
	case of == reflect.TypeFor[time.Duration]():
		return object{
			"type": []string{"string", "integer", "null"}, "pattern": durationPattern, "minimum": 0, "maximum": 0,
		}
	case (zero.CanInt() || zero.CanUint()) && t.isSize():
		return object{"type": []string{"integer", "string", "null"}, "pattern": sizePattern}
	case zero.CanInt() || zero.CanUint():
		return object{"type": []string{"integer", "string", "null"}, "pattern": numberPattern}
	case zero.CanFloat():
		return object{"type": []string{"number", "string", "null"}, "pattern": numberPattern}
	}
	switch of.Kind() {
	case reflect.Bool:
		return object{"type": []string{"boolean", "string", "null"}, "pattern": booleanPattern}
	case reflect.Pointer:
		return t.schemaOf(of.Elem(), definitions)
	case reflect.Map:
		return object{"type": []string{"object", "null"}, "additionalProperties": t.schemaOf(of.Elem(), definitions)}
	case reflect.Slice:
		item := t.schemaOf(of.Elem(), definitions)
		if t.children == nil && of.Elem().Kind() == reflect.String {
			return object{"type": []string{"array", "string", "number", "boolean", "null"}, "items": item}
		}
		name := strings.NewReplacer("[]", "", "*.", "").Replace(t.path)
		definitions[name], item = item, object{"$ref": "#/definitions/" + name}
		return object{"anyOf": []object{{"type": "array", "items": item}, item}}
	case reflect.Struct:
		return t.sectionSchema(of, definitions)
	}
	return object{"type": []string{"string", "number", "boolean", "null"}}
}

func (t *Setting) sectionSchema(of reflect.Type, definitions object) object {
	properties := object{}
	for _, child := range t.children {
		one := child.schemaOf(child.value.Type(), definitions)
		if child.text != "" {
			one["description"] = withoutLinks(child.text)
		}
		var value any
		if !child.value.IsZero() && yaml.Unmarshal([]byte(child.defaultText()), &value) == nil && value != nil {
			one["default"] = value
		}
		properties[child.name] = one
	}
	types := []string{"object", "null"}
	if yaml.Unmarshal([]byte("text"), reflect.New(of).Interface()) == nil { // such as a text for all languages
		types = append(types, "string")
	}
	return object{"type": types, "properties": properties, "additionalProperties": false}
}
