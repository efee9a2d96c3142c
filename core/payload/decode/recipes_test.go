package decode

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var (
	recipeBlock = regexp.MustCompile("(?s)```(sh|yaml)\n(.*?)```")
	// A command ends at a line feed that is neither quoted nor escaped.
	recipeCommand = regexp.MustCompile(`(?:'[^']*'|\\\n|[^'\n])+`)
	recipeRow     = regexp.MustCompile("(?m)^\\| `.*")

	publishText   = regexp.MustCompile(`^mosquitto_pub -t (\S+) -m '?([^']*)'?$`)
	publishBinary = regexp.MustCompile(`^echo (\w+) \| xxd -r -p \| mosquitto_pub -t (\S+) -s$`)
	postIngest    = regexp.MustCompile(`^curl -d '([^']*)'[\s\\]+http://localhost:8080/v1/ingest/(\S+)$`)
	postLines     = regexp.MustCompile(`^curl -d '([^']*)' 'http://localhost:8080/api/v2/write\?bucket=(\w+)'$`)
)

// TestRecipes checks that the commands and mappings in each section of docs/devices/devices.md give the table in that
// section.
func TestRecipes(t *testing.T) {
	page, err := os.ReadFile("../../../docs/devices/devices.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, section := range strings.Split(string(page), "\n## ")[1:] {
		title, _, _ := strings.Cut(section, "\n")
		t.Run(title, func(t *testing.T) {
			d := Default()
			var got []string
			for _, block := range recipeBlock.FindAllStringSubmatch(section, -1) {
				if block[1] == "yaml" {
					d = decoderOf(t, block[2])
					continue
				}
				for _, command := range recipeCommand.FindAllString(block[2], -1) {
					got = append(got, recipeRows(t, d, command)...)
				}
			}
			if len(got) == 0 && title != "Other devices" {
				t.Fatal("the recipe has no example")
			}
			if diff := cmp.Diff(recipeRow.FindAllString(section, -1), got); diff != "" {
				t.Errorf("(-page +decoded):\n%s", diff)
			}
		})
	}
}

// recipeRows decodes the message that a command sends, and returns the readings as rows of a table.
func recipeRows(t *testing.T, d *Decoder, command string) (rows []string) {
	var topic, value string
	if m := publishText.FindStringSubmatch(command); m != nil {
		topic, value = m[1], m[2]
	} else if m := publishBinary.FindStringSubmatch(command); m != nil {
		topic, value = m[2], fromHex(t, m[1])
	} else if m := postIngest.FindStringSubmatch(command); m != nil {
		topic, value = m[2], m[1]
	} else if m := postLines.FindStringSubmatch(command); m != nil {
		topic, value = "influx/"+m[2], m[1]
	} else {
		t.Fatalf("unknown command %q", command)
	}
	var result Result
	if d.Decode(message(topic, value), &result); result.Err != nil || result.Skipped > 0 {
		t.Errorf("%s: error %v, warnings %q", topic, result.Err, result.Warnings)
	}
	for _, r := range result.Readings {
		shown := strings.TrimSpace(r.Value.String() + " " + r.Unit)
		rows = append(rows, fmt.Sprintf("| `%s` | `%s` | %s |", r.Device, r.Measure, shown))
	}
	return rows
}
