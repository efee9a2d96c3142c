package reference

import (
	"io/fs"
	"strings"

	"sluice/core/meta"
)

// Metrics lists the metrics of a file with one name, type and description on each line.
func (s *Source) Metrics(name string) Kind {
	text, err := fs.ReadFile(s.fs, name)
	s.fail(err)
	kind := Kind{Header: []string{"Metric", "Type", "Description"}}
	for line := range strings.Lines(string(text)) {
		if words := strings.SplitN(oneLine(line)+"  ", " ", 3); strings.HasPrefix(words[0], "sluice_") {
			kind.Rows = append(kind.Rows, Row{words[0], []string{code(words[0]), words[1], oneLine(words[2])}})
		}
	}
	return kind
}

// KafkaSettings lists the selected topic or broker settings that have an effect, as DescribeConfigs describes them.
func KafkaSettings(keys []*meta.ConfigKey, selected func(*meta.ConfigKey) bool) Kind {
	kind := Kind{Header: []string{"Setting", "Default", "Description"}}
	for _, k := range keys {
		if !k.Hidden && k.Effect() == meta.Works && selected(k) {
			kind.Rows = append(kind.Rows, Row{k.Name, []string{code(k.Name), k.Default, k.Doc}})
		}
	}
	return kind
}
