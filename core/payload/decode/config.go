package decode

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Config is a mappings file. docs/reference/mappings.md describes its settings.
type Config struct {
	Timezone        string    `yaml:"timezone"`        // of times without an offset
	Devices         string    `yaml:"devices"`         // path of the device list, relative to the mappings file
	DisableProfiles List      `yaml:"disableProfiles"` // names of built-in profiles; * stands for any text
	Mappings        []Mapping `yaml:"mappings"`
}

// Mapping says how the messages that it matches become readings. The first mapping that matches applies.
type Mapping struct {
	Name   string `yaml:"name"`
	Match  Match  `yaml:"match"`
	Ignore bool   `yaml:"ignore"` // the messages are not readings
	Hint   string `yaml:"hint"`   // added to the reason when a message is not recognised

	Format string `yaml:"format"` // default: detected
	JQ     string `yaml:"jq"`     // a program that transforms the payload first
	Root   string `yaml:"root"`   // path of the part of the payload that has the measures

	Device      string            `yaml:"device"`      // template
	Measure     string            `yaml:"measure"`     // template: names a bare value, and precedes the names of fields
	DisplayName string            `yaml:"displayName"` // template; the device list overrides it
	Zone        string            `yaml:"zone"`        // template
	Unit        string            `yaml:"unit"`        // template
	Labels      map[string]string `yaml:"labels"`      // templates
	Position    PositionFields    `yaml:"position"`
	Time        List              `yaml:"time"` // paths of the time field, or "record"
	Timezone    string            `yaml:"timezone"`

	Select  List                 `yaml:"select"`  // patterns of the fields to keep
	Exclude List                 `yaml:"exclude"` // patterns of the fields to omit
	Text    List                 `yaml:"text"`    // patterns of the text fields that are readings
	Fields  map[string]FieldRule `yaml:"fields"`  // by pattern

	line int
}

// Match selects messages. All of its settings must match.
type Match struct {
	Topic  List `yaml:"topic"`  // core topics; any one must match
	Filter List `yaml:"filter"` // MQTT topic filters; any one must match
	Has    List `yaml:"has"`    // paths of fields; all must be present
	// Payload has patterns of the whole payload. Any one must match, and a leading ! negates one.
	Payload List `yaml:"payload"`
}

// PositionFields are the paths of the coordinates. The first pair that is present applies.
type PositionFields struct {
	Lat List `yaml:"lat"`
	Lon List `yaml:"lon"`
}

// FieldRule converts one measure.
type FieldRule struct {
	Name   string            `yaml:"name"`
	Unit   string            `yaml:"unit"` // template
	Scale  *float64          `yaml:"scale"`
	Offset float64           `yaml:"offset"` // added after the scale is applied
	Values map[string]string `yaml:"values"` // replacements, such as open: true; null drops the reading
}

// recordTime is the value of Mapping.Time that selects the record's timestamp.
const recordTime = "record"

// List is a list of strings that may be written as a single string.
type List []string

// UnmarshalYAML implements yaml.Unmarshaler.
func (l *List) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind == yaml.ScalarNode {
		*l = List{n.Value}
		return nil
	}
	return n.Decode((*[]string)(l))
}

// ParseConfig parses a mappings file. Unknown settings are errors.
func ParseConfig(data []byte) (Config, error) {
	var c Config
	strict := yaml.NewDecoder(bytes.NewReader(data))
	strict.KnownFields(true)
	if err := strict.Decode(&c); errors.Is(err, io.EOF) {
		return c, nil
	} else if err != nil {
		return c, explainYAML(err)
	}
	var second yaml.Node
	if err := strict.Decode(&second); err != nil && !errors.Is(err, io.EOF) {
		return c, explainYAML(err)
	} else if len(second.Content) > 0 && second.Content[0].Tag != "!!null" {
		return c, fmt.Errorf(`line %d: the file has a second YAML document: put all mappings in one list`, second.Line)
	}
	var positions struct {
		Mappings []yaml.Node `yaml:"mappings"`
	}
	if yaml.Unmarshal(data, &positions) == nil && len(positions.Mappings) == len(c.Mappings) {
		for i := range c.Mappings {
			c.Mappings[i].line = positions.Mappings[i].Line
		}
	}
	return c, nil
}

var (
	unknownField = regexp.MustCompile(`field (.+) not found in type (\S+)`)
	wrongType    = regexp.MustCompile("cannot unmarshal !!\\w+( `.*`)? into (.+)")
	settingsOf   = map[string]string{
		"decode.Config": "timezone, devices, disableProfiles and mappings",
		"decode.Mapping": "name, match, ignore, hint, format, jq, root, device, displayName, measure, zone, unit, " +
			"labels, position, time, timezone, select, exclude, text and fields",
		"decode.Match":          "topic, filter, has and payload",
		"decode.PositionFields": "lat and lon",
		"decode.FieldRule":      "name, unit, scale, offset and values",
	}
)

// explainYAML replaces the YAML library's messages, which name Go types.
func explainYAML(err error) error {
	typeErr, ok := errors.AsType[*yaml.TypeError](err)
	if !ok {
		return fmt.Errorf("invalid YAML: %s (indent with spaces, and quote values that contain ${…}, #, *, %% or a colon)",
			strings.TrimPrefix(err.Error(), "yaml: "))
	}
	var all []error
	for _, text := range typeErr.Errors {
		if m := unknownField.FindStringSubmatch(text); m != nil {
			plain := fmt.Sprintf("unknown setting %q: the settings here are %s", m[1], settingsOf[m[2]])
			text = strings.Replace(text, m[0], plain, 1)
		} else if m := wrongType.FindStringSubmatch(text); m != nil {
			plain := "invalid value" + strings.ReplaceAll(m[1], "`", `"`) + ": expected " + expected(m[2])
			text = strings.Replace(text, m[0], plain, 1)
		}
		all = append(all, errors.New(text))
	}
	return errors.Join(all...)
}

func expected(goType string) string {
	switch {
	case settingsOf[goType] != "":
		return "the settings " + settingsOf[goType]
	case strings.HasPrefix(goType, "[]"):
		return "a list"
	case strings.HasPrefix(goType, "map"):
		return "pairs of the form name: value"
	case goType == "float64":
		return "a number such as 0.1"
	case goType == "bool":
		return "true or false"
	}
	return "a string"
}
