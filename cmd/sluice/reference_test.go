package main

import (
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"sluice/cmd/internal/cli"
	configcmd "sluice/cmd/internal/cli/config"
	"sluice/cmd/internal/manual"
	"sluice/cmd/internal/reference"
	"sluice/core/meta"
	"sluice/core/payload/decode"
	"sluice/core/serde"
	"sluice/core/serde/jsonschema"
)

var update = flag.Bool("update", false, "rewrite the generated parts of docs/reference")

const referenceDir = repository + "/docs/reference/"

// settingsPages are the pages of the kinds of configuration file.
var settingsPages = map[string]string{
	"core": "settings-core.md", "edge": "settings-gateway.md", "bridge": "settings-bridge.md",
	"connect": "settings-connect.md",
}

func readReference(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(referenceDir + name)
	if err != nil && !*update {
		t.Fatal(err)
	}
	return string(text)
}

// checkGenerated compares a file of the reference with what the code generates, or with -update rewrites it.
func checkGenerated(t *testing.T, name, want string) {
	t.Helper()
	switch got := readReference(t, name); {
	case got == want:
	case !*update:
		t.Errorf("docs/reference/%s is out of date; run `make reference`:\n%s", name, cmp.Diff(got, want))
	default:
		if err := os.WriteFile(referenceDir+name, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func TestReferenceIsCurrent(t *testing.T) {
	source := reference.NewSource(os.DirFS(repository))
	kinds := map[string]reference.Kind{
		"metrics": source.Metrics("cmd/internal/exposition/families.txt"),
		"limits":  source.Limits("bridge", "cmd", "core", "edge"),
		"topic":   reference.KafkaSettings(meta.TopicConfigs.Keys(), func(*meta.ConfigKey) bool { return true }),
		"broker": reference.KafkaSettings(meta.BrokerConfigs.Keys(), func(k *meta.ConfigKey) bool {
			return k.Update != meta.ReadOnly && !strings.HasPrefix(k.Doc, "The default of ")
		}),
	}
	files := map[string]any{"mappings": &decode.Config{}, "users": &configcmd.UsersFile{}, "profiles": &cli.Profiles{}}
	for kind, defaults := range configcmd.FileKinds {
		files[kind] = defaults()
	}
	for kind, defaults := range files {
		settings := source.Settings(defaults)
		kinds[kind] = settings.Table()
		checkGenerated(t, "schemas/"+kind+".json", settings.Schema("Sluice: "+kind+".yaml"))
		if _, err := reference.Fill("<!-- generated "+kind+": * -->\n<!-- end -->", kinds); err != nil {
			t.Errorf("%s.yaml: %v", kind, err)
		}
	}
	pages, err := filepath.Glob(referenceDir + "*.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range pages {
		name := filepath.Base(file)
		page, err := reference.Fill(readReference(t, name), kinds)
		if err != nil {
			t.Errorf("docs/reference/%s: %v", name, err)
		}
		checkGenerated(t, name, page)
	}
	if err := source.Err(); err != nil {
		t.Error(err)
	}
}

// parsedSchemas saves parsing a schema for each example.
var parsedSchemas = map[string]serde.Schema{}

// validate checks a YAML file against the published schema of its kind.
func validate(t *testing.T, kind, text string) error {
	t.Helper()
	if parsedSchemas[kind] == nil {
		schema, err := jsonschema.Parse(readReference(t, "schemas/"+kind+".json"), nil)
		if err != nil {
			t.Fatalf("%s: %v", kind, err)
		}
		parsedSchemas[kind] = schema
	}
	var value any
	if err := yaml.Unmarshal([]byte(text), &value); err != nil {
		t.Fatal(err)
	}
	document, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	_, err = parsedSchemas[kind].Encode("", document)
	return err
}

func TestSchemasAcceptTheExamples(t *testing.T) {
	files := map[string]string{
		"cmd/internal/cli/dev/dev_alerts.yaml": "alerts", "cmd/internal/cli/dev/dev_mappings.yaml": "mappings",
	}
	for kind := range settingsPages {
		files["deploy/package/"+kind+".yaml"] = kind
		if err := validate(t, kind, ok(t, "", "config", "print", "--kind", kind)); err != nil {
			t.Errorf("the defaults of %s: %v", kind, err)
		}
	}
	for name, kind := range files {
		text, err := os.ReadFile(filepath.Join(repository, name))
		if err == nil {
			err = validate(t, kind, string(text))
		}
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestSchemasRejectMistakes(t *testing.T) {
	for text, valid := range map[string]bool{
		"buffer: {budgetBytes: 20GB, budgetAge: 2 weeks, linger: 0}": true,
		"routing: {filter: a, topic: b, decode: yes}":                true,
		"uplink: {core: 'a:9092'}":                                   true,
		"dataDri: a":                                                 false,
		"mqtt: {tls: {crt: a}}":                                      false,
		"routing: [{filter: a, topik: b}]":                           false,
		"buffer: {budgetBytes: 20 apples}":                           false,
		"buffer: {budgetAge: 5}":                                     false,
		"mqtt: {maxConnections: 1.5}":                                false,
	} {
		if err := validate(t, "edge", text); (err == nil) != valid {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestCommandReferenceIsCurrent(t *testing.T) {
	for _, entry := range os.Environ() { // these variables change the defaults of flags
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "SLUICE_") {
			t.Setenv(name, "")
		}
	}
	cluster, bridge := connectionFlags()
	var generated strings.Builder
	manual.FlagTable(&generated, cluster, func(*pflag.Flag) bool { return true })
	generated.WriteString("\nCommands that use the bridge have these instead:\n")
	manual.FlagTable(&generated, bridge, func(*pflag.Flag) bool { return true })
	generated.WriteString("\n## Commands\n\n" + manual.Markdown(rootCommand(), func(_ *cobra.Command, f *pflag.Flag) bool {
		return isCommon(f, cluster, bridge)
	}))

	const marker = "<!-- Generated by: make reference -->\n"
	introduction, _, found := strings.Cut(readReference(t, "cli.md"), marker)
	if !found {
		t.Fatal("docs/reference/cli.md has no marker")
	}
	checkGenerated(t, "cli.md", introduction+marker+generated.String())
}

// pflag shows the first back-quoted word of a flag's help text in place of its type.
func TestFlagsShowTheirType(t *testing.T) {
	var check func(c *cobra.Command)
	check = func(c *cobra.Command) {
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if name, _ := pflag.UnquoteUsage(f); strings.Contains(f.Usage, "`") && name != strings.ToUpper(name) {
				t.Errorf("%s --%s shows %q as its type", c.CommandPath(), f.Name, name)
			}
		})
		for _, sub := range c.Commands() {
			check(sub)
		}
	}
	check(rootCommand())
}
