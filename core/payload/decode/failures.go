package decode

import (
	"cmp"
	"fmt"
	"slices"

	"sluice/core/payload"
)

// Failure describes a message with which a device reports that a command has failed.
type Failure struct {
	Match Match `yaml:"match"`
	// A jq program that gives `{reason: TEXT}` for a failure, and no output for another message. It adds `topic` if the
	// failure concerns a command with another response topic. If empty, every matching message is a failure.
	JQ string `yaml:"jq"`
}

// defaultReason stands for the reason of a failure that gives none.
const defaultReason = "the device responded with a failure"

func compileFailures(all []Failure) ([]*mapping, error) {
	mappings := make([]Mapping, len(all))
	for i, f := range all {
		mappings[i] = Mapping{Name: fmt.Sprintf("failures[%d]", i), Match: f.Match, JQ: f.JQ}
	}
	return compileAll(mappings)
}

func enabledFailures(c Config) ([]*mapping, error) {
	all, err := compileFailures(c.Failures)
	for _, p := range Profiles() {
		if !slices.ContainsFunc(c.DisableProfiles, func(pattern string) bool { return glob(pattern, p.Name) }) {
			all = append(all, p.failures...)
		}
	}
	return all, err
}

// Failure returns why a command has failed if an MQTT message says so, or else "". responseTopic is that of the
// command, which differs from the message's if a hub reports for one of its devices.
func (d *Decoder) Failure(topic string, value []byte) (reason, responseTopic string) {
	var out Result
	defer out.recover()
	out.in, out.Source = payload.Input{Message: payload.Message{Value: value}, Source: topic}, topic
	letters := lettersOf(topic)
	for _, mp := range d.failures {
		if !mp.matches(&out, letters) {
			continue
		}
		if mp.program == nil {
			return defaultReason, topic
		}
		if out.detect(); out.in.Document == nil {
			continue
		}
		if found, _ := mp.program.run(&out.in); len(found) > 0 { // a program fails on a payload of another shape
			return cmp.Or(textAt(&found[0], "reason"), defaultReason), cmp.Or(textAt(&found[0], "topic"), topic)
		}
	}
	return "", topic
}

func textAt(n *payload.Node, field string) string {
	if n = n.Lookup(field); n == nil {
		return ""
	}
	return n.Value.String()
}
