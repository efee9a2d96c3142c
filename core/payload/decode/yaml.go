package decode

import "sluice/core/internal/yamlfile"

// YAMLReport has the line of each setting in a file, and warnings about values that are probably not meant.
type YAMLReport = yamlfile.Report

// YAML reads a file that a person wrote over the defaults in the struct that into points to. Numbers are decimal, sizes
// and durations may have units, a single value may stand for a list, and an unknown setting is an error. Errors give
// the line and the fix. redact, if not nil, returns a value without its secrets, for those errors.
func YAML(text []byte, into any, redact func(path, value string) string) (YAMLReport, error) {
	return yamlfile.Decode(text, into, redact)
}

// Setting converts the text of a flag or an environment variable as YAML converts a setting of that name.
func Setting(name, text string, into any) error { return yamlfile.Value(name, text, into) }
