package archtest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// topLevel is what may lie beside dot-files at the root. bin, dist and .data are built, git ignores them.
var topLevel = []string{
	"edge", "core", "bridge", "cmd", "firmware-sim", "deploy", "docs", "loadtest", "internal", "bin", "dist",
	"go.mod", "go.sum", "Makefile", "README.md", "README.fr.md", "LICENSE", "CHANGELOG.md", "CONTRIBUTING.md",
}

// The two packages in the top-level directory internal. The tests of every package may import testkit. checklist is
// shared by the bridge and by doctor, and follows the import rules of the bridge.
const (
	testkit   = "internal/testkit"
	checklist = "internal/checklist"
)

// public are the packages of core that others may import; the rest is reached over the wire.
var public = []string{
	"core/record", "core/commitlog", "core/vfs", "core/revocation", "core/serde", "core/payload", "core/systopic",
	"core/wait", "core/hint", "core/leader", "core/secret", "core/tlsfile", "core/objstore", "core/scram",
	"core/origin", "core/porttest", "core/smallsort",
	"core/commitpause", "core/schemabackup", "core/devicemsg",
	"core/filewatch", "core/topiclog", "core/inventory", "core/enrol", "core/artifact",
}

// layers lists core from its leaves upwards: a package imports only what stands before it. A package in
// core/internal needs no entry: its imports count as those of each package that imports it.
var layers = []string{
	"core/origin", "core/porttest", "core/smallsort",
	"core/internal/yamlfile", "core/internal/leaks", "core/internal/memnet",
	"core/internal/testlog", "core/internal/transcripts", "core/wait", "core/hint",
	"core/vfs", "core/filewatch",
	"core/leader", "core/secret", "core/tlsfile", "core/scram", "core/commitpause", "core/schemabackup",
	"core/objstore", "core/devicemsg",
	"core/record", "core/revocation", "core/serde", "core/payload", "core/systopic",
	"core/topiclog", "core/inventory", "core/enrol", "core/artifact",
	"core/kafka", "core/meta",
	"core/auth", "core/commitlog", "core/quota", "core/telemetry", "core/acl", "core/audit", "core/raftlog",
	"core/authorizer",
	"core/coordinator",
	"core/group", "core/txn", "core/share", "core/schema", "core/partition", "core/placement", "core/peer",
	"core/shard", "core/controller", "core/replica", "core/admin", "core/rest", "core/broker",
}

// never says what a program must not link, however far away the import is.
var never = map[string][]string{
	"cmd/sluice-edge": {
		"sluice/core/broker", "sluice/core/controller", "sluice/core/replica", "sluice/core/shard",
		"github.com/hashicorp/raft", "sluice/core/serde", "sluice/core/meta", "github.com/dop251/goja",
	},
	"cmd/firmware-sim": {"sluice/core/", "sluice/edge", "sluice/bridge"},
	"cmd/loadtest":     {"sluice/core/", "sluice/edge", "sluice/bridge"},
}

// Violations returns one line per breach of the rules, in a fixed order.
func (t *Tree) Violations() []string {
	var out []string
	out = append(out, t.topLevel()...)
	for _, dir := range t.dirs() {
		out = append(out, t.ofPackage(t.Packages[dir])...)
		out = append(out, t.ofBridge(t.Packages[dir])...)
	}
	return append(out, t.linked()...)
}

func (t *Tree) topLevel() []string {
	var out []string
	for _, name := range t.TopLevel {
		if name[0] != '.' && !slices.Contains(topLevel, name) {
			out = append(out, fmt.Sprintf("%s: is not allowed in the repository's root directory", name))
		}
	}
	return out
}

func (t *Tree) ofPackage(p *Package) []string {
	var out []string
	if p.HasCode && !p.Commented {
		out = append(out, fmt.Sprintf("%s: no package comment", p.Dir))
	}
	if unplanned(p) {
		out = append(out, p.Dir+": is a new public package: move it into an internal directory")
	}
	if first(p.Dir) == "internal" && p.Dir != testkit && p.Dir != checklist {
		out = append(out, p.Dir+": the top-level directory internal is only for "+testkit+" and "+checklist)
	}
	for _, file := range p.Imports[t.Module+"/"+testkit] {
		out = append(out, fmt.Sprintf("%s: imports %s: only tests may import it", file, testkit))
	}
	for _, imports := range []map[string][]string{p.Imports, p.Tests} {
		for _, target := range slices.Sorted(maps.Keys(imports)) {
			if why := t.refuse(p.Dir, target); why != "" {
				out = append(out, fmt.Sprintf("%s: imports %s: %s", imports[target][0], target, why))
			}
		}
	}
	if isPublic(p.Dir) {
		for _, pos := range p.Goroutines {
			out = append(out, pos+": starts a goroutine: packages of core that others import have none of their own")
		}
	}
	for _, pos := range p.RawAtomics {
		out = append(out, pos+": untyped atomic: use atomic.Int64 and its like")
	}
	return out
}

// refuse says why the package in dir may not import target, "" when it may.
func (t *Tree) refuse(dir, target string) string {
	if target == "C" {
		return "no cgo in any binary"
	}
	to, ours := t.inModule(target)
	if !ours || to == testkit || to == "core/porttest" {
		return ""
	}
	from := first(dir)
	if dir == checklist {
		from = "bridge"
	}
	if from == "bridge" && to == checklist {
		return ""
	}
	switch from {
	case "core":
		return t.refuseInCore(dir, to)
	case "edge", "bridge":
		if dir == "bridge/internal/load" && to == "firmware-sim/recording" {
			return "" // the one reader of recordings; the simulator may import nothing, so it lives there
		}
		return refuseOutsideCore(from, to)
	case "firmware-sim", "loadtest", "internal":
		if first(to) != from {
			return from + " imports nothing else of the project"
		}
	}
	return ""
}

func (t *Tree) refuseInCore(dir, to string) string {
	if first(to) != "core" {
		return "core imports nothing outside core"
	}
	if floats(dir) {
		return ""
	}
	if floats(to) {
		for _, next := range t.reachedThrough(to) {
			if why := t.refuseInCore(dir, next); why != "" {
				return why + ", which reaches it through " + to
			}
		}
		return ""
	}
	below, above := layer(to), layer(dir)
	switch {
	case above < 0:
		return dir + " is no layer of core"
	case below < 0:
		return to + " is no layer of core"
	case below > above:
		return to + " stands above " + dir
	}
	return ""
}

// floats reports whether dir is a package of core/internal without a layer of its own.
func floats(dir string) bool { return strings.HasPrefix(dir, "core/internal/") && layer(dir) < 0 }

// reachedThrough returns the other packages of core that a floating package imports, directly or through more of them.
func (t *Tree) reachedThrough(dir string) []string {
	found := []string{dir}
	for i := 0; i < len(found); i++ {
		if !floats(found[i]) || t.Packages[found[i]] == nil {
			continue
		}
		for _, target := range slices.Sorted(maps.Keys(t.Packages[found[i]].Imports)) {
			if to, ours := t.inModule(target); ours && first(to) == "core" && !slices.Contains(found, to) {
				found = append(found, to)
			}
		}
	}
	return slices.DeleteFunc(found, floats)
}

func refuseOutsideCore(from, to string) string {
	switch first(to) {
	case from:
		return ""
	case "core":
		if isPublic(to) {
			return ""
		}
		return "of core only " + strings.Join(public, ", ") + " may be imported"
	}
	return from + " imports only itself and " + strings.Join(public, ", ")
}

// isPublic reports whether dir is a shared leaf of core, or a package below one.
func isPublic(dir string) bool {
	return slices.ContainsFunc(public, func(p string) bool { return dir == p || strings.HasPrefix(dir, p+"/") })
}

// layer is the place of a directory in core; packages inside a layer count as the layer.
func layer(dir string) int {
	return slices.IndexFunc(layers, func(l string) bool { return dir == l || strings.HasPrefix(dir, l+"/") })
}

func first(dir string) string {
	name, _, _ := strings.Cut(dir, "/")
	return name
}

// linked follows the imports of the programs in never and reports the way to what they must not link.
func (t *Tree) linked() []string {
	var out []string
	for _, program := range slices.Sorted(maps.Keys(never)) {
		if t.Packages[program] == nil {
			continue
		}
		way := map[string]string{program: ""}
		for queue := []string{program}; len(queue) > 0; queue = queue[1:] {
			for _, target := range slices.Sorted(maps.Keys(t.Packages[queue[0]].Imports)) {
				if forbidden(target, never[program]) {
					out = append(out, fmt.Sprintf("%s: must not depend on %s, but imports it via %s",
						program, target, trace(way, queue[0])))
				}
				to, ours := t.inModule(target)
				if _, seen := way[to]; ours && !seen && t.Packages[to] != nil {
					way[to] = queue[0]
					queue = append(queue, to)
				}
			}
		}
	}
	return out
}

func forbidden(target string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(p string) bool {
		return target == p || strings.HasPrefix(target, strings.TrimSuffix(p, "/")+"/")
	})
}

// trace writes the chain of imports that led to dir.
func trace(way map[string]string, dir string) string {
	if way[dir] == "" {
		return dir
	}
	return trace(way, way[dir]) + " -> " + dir
}
