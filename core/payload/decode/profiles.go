package decode

import (
	"embed"
	"fmt"
	"slices"
	"strings"
	"sync"
)

//go:embed profiles/*.yaml
var profileFiles embed.FS

// Profile is a built-in mappings file for one family of devices.
type Profile struct {
	Name string
	Text string // in the syntax of a mappings file

	mappings, failures []*mapping
}

// Profiles returns the built-in profiles in the order in which they are tried, after the user's mappings.
var Profiles = sync.OnceValue(func() (all []Profile) {
	files, err := profileFiles.ReadDir("profiles")
	for i := 0; err == nil && i < len(files); i++ {
		var p Profile
		p, err = loadProfile(files[i].Name())
		all = append(all, p)
	}
	if err != nil {
		panic("BUG: invalid built-in profile: " + err.Error())
	}
	return all
})

func loadProfile(file string) (Profile, error) {
	text, err := profileFiles.ReadFile("profiles/" + file)
	if err != nil {
		return Profile{}, err
	}
	p := Profile{Name: strings.TrimSuffix(file, ".yaml"), Text: string(text)}
	c, err := ParseConfig(text)
	if err == nil {
		p.mappings, err = compileAll(c.Mappings)
	}
	if err == nil {
		p.failures, err = compileFailures(c.Failures)
	}
	if err != nil {
		return p, fmt.Errorf("%s: %w", file, err)
	}
	return p, nil
}

func enabledProfiles(disabled []string) (out []*mapping, _ error) {
	var names []string
	for _, p := range Profiles() {
		names = append(names, p.Name)
		if !slices.ContainsFunc(disabled, func(pattern string) bool { return glob(pattern, p.Name) }) {
			out = append(out, p.mappings...)
		}
	}
	for _, pattern := range disabled {
		if !slices.ContainsFunc(names, func(name string) bool { return glob(pattern, name) }) {
			return nil, fmt.Errorf("disableProfiles: unknown profile %q: the profiles are %s",
				pattern, strings.Join(names, ", "))
		}
	}
	return out, nil
}

// Default returns the decoder that has the built-in profiles and no other mappings.
var Default = sync.OnceValue(func() *Decoder {
	d, err := New(Config{}, nil)
	if err != nil {
		panic("BUG: default decoder: " + err.Error())
	}
	return d
})
