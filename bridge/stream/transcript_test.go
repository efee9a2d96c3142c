package stream

import (
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"go.yaml.in/yaml/v3"

	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/payload/devicelist"
	"sluice/core/record"
)

// TestTranscripts runs testdata/engine. Each command prints the changes of alerts that follow from it.
//
//	new       starts without rules, mappings or state
//	rules     restarts with a list of rules in YAML
//	mappings  reloads with a mappings file, and after a line "devices" a device list
//	read      adds records: lines with a time, a key or key@topic, and a payload
//	advance   advances to a time
//	restart   restarts from the stored state; resume does so at a time
//	load      restarts from stored states: a time, then lines with a key and a value in hexadecimal
//	stored    prints the keys of the stored states
//	skipped   prints what the rules skipped
func TestTranscripts(t *testing.T) { runTranscripts(t, packFromDefault) }

func TestTranscriptsWithPackedGroups(t *testing.T) { runTranscripts(t, 0) }

func runTranscripts(t *testing.T, packFrom int) {
	datadriven.Walk(t, "testdata/engine", func(t *testing.T, path string) {
		s := newScript()
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			s.packFrom = packFrom
			out := s.run(t, d.Cmd, strings.TrimSpace(d.Input))
			if changes := s.e.Changes(); len(changes) > 0 {
				s.store(s.e.Urgent(true))
				s.e.Confirm()
				out += transcribe(changes, d.HasArg("ids"))
			}
			return out
		})
	})
}

// script is the state of a transcript.
type script struct {
	e       *Engine
	rules   []Rule
	decoder *decode.Decoder
	stored  map[string][]byte
	next    int64

	packFrom int
}

func newScript() *script {
	return &script{
		e: NewEngine("t", nil), decoder: decode.Default(), stored: map[string][]byte{}, packFrom: packFromDefault,
	}
}

func (s *script) run(t *testing.T, command, input string) (out string) {
	at := func(text string) int64 { return began.Add(duration(t, text)).UnixMilli() }
	switch command {
	case "new":
		*s = *newScript()
	case "rules":
		s.rules = nil
		must(t, yaml.Unmarshal([]byte(input), &s.rules))
		must(t, CheckRules(s.rules))
		s.restart(t)
	case "mappings":
		s.decoder = parseMappings(t, input)
		s.e.SetDecoder(s.decoder)
	case "read":
		for line := range strings.Lines(input) {
			f := strings.SplitN(strings.TrimSpace(line), " ", 3)
			r := Record{Offset: s.next, Key: f[1], Value: []byte(f[2]), Time: at(f[0])}
			if key, topic, ok := strings.Cut(r.Key, "@"); ok {
				r.Key, r.Headers = key, []record.Header{{Key: payload.HeaderTopic, Value: []byte(topic)}}
			}
			s.e.Add(r)
			s.next++
		}
	case "advance":
		s.e.Advance(at(input))
	case "restart":
		s.restart(t)
	case "resume":
		s.restart(t)
		s.e.Resume(at(input))
	case "load":
		f := strings.Fields(input)
		s.e.now, s.next = at(f[0]), 1000
		for pair := range slices.Chunk(f[1:], 2) {
			value, err := hex.DecodeString(pair[1])
			must(t, err)
			s.stored[pair[0]] = value
		}
		s.restart(t)
	case "stored":
		s.store(s.e.States())
		for _, key := range slices.Sorted(maps.Keys(s.stored)) {
			out += key + "\n"
		}
	case "skipped":
		for _, skipped := range s.e.Skipped() {
			out += fmt.Sprintln(skipped.Rule, skipped.Reason, skipped.Count, skipped.Names)
		}
	default:
		t.Fatalf("unknown command %q", command)
	}
	return out
}

func (s *script) store(states []State) {
	for _, state := range states {
		if s.stored[string(state.Key)] = state.Value; state.Value == nil {
			delete(s.stored, string(state.Key))
		}
	}
}

func (s *script) restart(t *testing.T) {
	s.store(s.e.States())
	now := s.e.now
	s.e = NewEngine("t", s.rules)
	s.e.packFrom = s.packFrom
	s.e.now = now
	s.e.SetDecoder(s.decoder)
	for key, value := range s.stored {
		must(t, s.e.Load(State{[]byte(key), value}))
	}
}

func parseMappings(t *testing.T, input string) *decode.Decoder {
	text, csv, hasList := strings.Cut(input, "devices\n")
	config, err := decode.ParseConfig([]byte(text))
	must(t, err)
	var devices *devicelist.List
	if hasList {
		devices, err = devicelist.Parse([]byte(csv))
		must(t, err)
	}
	decoder, err := decode.New(config, devices)
	must(t, err)
	return decoder
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func transcribe(changes []Change, ids bool) string {
	var out strings.Builder
	for _, c := range changes {
		if ids {
			fmt.Fprintf(&out, "%s %s: ", c.Rule, c.Alert)
		}
		fmt.Fprintf(&out, "%v %s since %v: %s", c.Time.Sub(began), c.State, c.Since.Sub(began), c.Text.EN)
		if c.Corrected {
			out.WriteString(" [corrected]")
		}
		if c.Summarized {
			out.WriteString(" [summarized]")
		}
		out.WriteString("\n")
	}
	return out.String()
}
