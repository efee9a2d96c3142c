package decode

import (
	"fmt"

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
	c, _, err := parseConfig(data)
	return c, err
}

func parseConfig(data []byte) (c Config, warnings []string, err error) {
	report, err := YAML(data, &c, nil)
	for i := range c.Mappings {
		c.Mappings[i].line = report.Lines[fmt.Sprintf("mappings[%d]", i)]
	}
	return c, report.Warnings, err
}
