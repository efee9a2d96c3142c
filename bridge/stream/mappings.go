package stream

import (
	"cmp"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"os"
	"sync"

	"sluice/core/payload/decode"
)

// Mappings is a decoder with digests of its mappings. Groups store the digests, so that an engine can tell a renamed
// device from a silent one, also if the mappings changed while no bridge was running.
type Mappings struct {
	decoder   *decode.Decoder
	digest    uint64            // of all mappings and profiles
	revisions map[string]uint64 // digest of each one, by name
}

var defaultMappings = sync.OnceValue(func() Mappings { return newMappings(decode.Default(), nil) })

// CurrentMappings returns the mappings that source provides now.
func CurrentMappings(source *decode.Source) Mappings {
	decoder := source.Decoder()
	// Without the text of the file, its mappings count as changed. The next message of each device confirms its groups.
	text, _ := os.ReadFile(source.Status().File)
	return newMappings(decoder, text)
}

func newMappings(decoder *decode.Decoder, text []byte) Mappings {
	m := Mappings{decoder: decoder, revisions: map[string]uint64{}}
	var configs []decode.Config
	add := func(text []byte) {
		config, _ := decode.ParseConfig(text)
		for i, mapping := range config.Mappings {
			name := cmp.Or(mapping.Name, fmt.Sprintf("mapping %d", i+1))
			mapping.Name = ""
			m.revisions[name] = digest(mapping)
		}
		configs = append(configs, config)
	}
	for _, p := range decode.Profiles() {
		add([]byte(p.Text))
	}
	add(text)
	m.digest = digest(configs)
	return m
}

func digest(v any) uint64 {
	h := fnv.New64a()
	_ = json.NewEncoder(h).Encode(v) // valid mappings always encode
	return h.Sum64()
}
