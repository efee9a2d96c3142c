package protobuf

import (
	"fmt"
	"slices"

	"sluice/core/serde"
)

// standIn defines each unknown import of a file as the file's references that it does not import by name. Confluent's
// registry and Karapace look for types in all references, so they have schemas whose imports are spelled differently.
func (c *compiler) standIn(path string, imports []string) {
	var unknown []string
	for _, name := range imports {
		if _, referenced := c.references[name]; !referenced && !isBuiltIn(name) && name != rootPath {
			unknown = append(unknown, name)
		}
	}
	if unknown == nil {
		return
	}
	taken := map[string]bool{}
	for _, name := range imports {
		taken[name] = true
	}
	// A dependency comes after all that it references.
	end := slices.IndexFunc(c.dependencies, func(d serde.Dependency) bool { return d.Name == path })
	if path == rootPath {
		end = len(c.dependencies)
	}
	var text []byte
	for _, d := range c.dependencies[:max(end, 0)] {
		if !taken[d.Name] && (d.Direct || path != rootPath) {
			taken[d.Name], text = true, fmt.Appendf(text, "import public %s;\n", quote(d.Name))
		}
	}
	// One reference explains one import, so that a forgotten reference is still reported.
	if len(unknown) <= len(taken)-len(imports) {
		for _, name := range unknown {
			c.references[name] = string(text)
		}
	}
}

func isBuiltIn(path string) bool {
	_, err := builtin.ReadFile("builtin/" + path)
	return err == nil || path == descriptorPath
}
