//go:build upgrade

package upgrade

import (
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"sluice/cmd/internal/conf"
)

// What a release's --help names, this one has: commands, flags, their short forms, kinds of value and defaults.
func TestCommandLines(t *testing.T) {
	now := current(t)
	var helps sync.Map // of this release, by command line
	eachRelease(t, func(t *testing.T, old release) {
		for _, name := range []string{"sluice", "sluice-edge", "firmware-sim", "loadtest"} {
			flags := 0
			walk(t, old.program(name), nil, func(command []string, was help) {
				line := strings.Join(append([]string{name}, command...), " ")
				known, ok := helps.Load(line)
				if !ok {
					known = helpOf(t, now.program(name), command)
					helps.Store(line, known)
				}
				is := known.(help)
				for _, sub := range was.commands {
					if !slices.Contains(is.commands, sub) {
						t.Errorf("%s %s is gone", line, sub)
					}
				}
				for flag, value := range was.flags {
					flags++
					if got, ok := is.flags[flag]; !ok {
						if !accepts(now.program(name), command, flag) {
							t.Errorf("%s --%s is gone", line, flag)
						}
					} else if got != value && newFlagDefaults[line+" --"+flag+" "+value] != got {
						t.Errorf("%s --%s is %q, and was %q", line, flag, got, value)
					}
				}
			})
			if flags < 10 {
				t.Errorf("%s: %d flags were found", name, flags)
			}
		}
	})
}

// newFlagDefaults maps a flag and its earlier default to the current one.
var newFlagDefaults = map[string]string{
	`loadtest bench --kit string = "../shared/kit"`: `string = "loadtest/kit"`, // the kit has moved into the repository
}

// accepts reports whether a command still takes a flag that its help no longer lists. 1 is a value of most types.
func accepts(program string, command []string, flag string) bool {
	return exec.Command(program, append(slices.Clone(command), "--"+flag+"=1", "--help")...).Run() == nil
}

// help is what a command says of itself.
type help struct {
	commands []string
	flags    map[string]string // name: short form, kind of value, default
}

var (
	commandLine = regexp.MustCompile(`^  ([a-z-]+) {2,}\S`)
	flagLine    = regexp.MustCompile(`^ +(?:-(\w), )?--([\w-]+)(?: (\w+))?  +(.*)$`)
	// defaultText matches the value that pflag appends: a quoted string, a list, a number or a duration. A description
	// such as "(default the newest)" is part of the help text, which may be reworded.
	defaultText = regexp.MustCompile(`\(default (".*"|\[.*\]|[^ ()]*\d[^ ()]*|true)\)$`)
)

func helpOf(t *testing.T, program string, command []string) help {
	t.Helper()
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	h, section := help{flags: map[string]string{}}, ""
	for line := range strings.Lines(run(t, program, append(slices.Clone(command), "--help")...)) {
		line = strings.TrimRight(line, "\n")
		if line != "" && line[0] != ' ' {
			section = line
			continue
		}
		if m := commandLine.FindStringSubmatch(line); m != nil && strings.HasSuffix(section, "ommands:") {
			h.commands = append(h.commands, m[1])
		}
		if m := flagLine.FindStringSubmatch(line); m != nil && strings.HasSuffix(section, "Flags:") {
			value := strings.TrimSpace(m[1] + " " + m[3])
			if d := defaultText.FindStringSubmatch(m[4]); d != nil {
				if duration, err := conf.ParseDuration(d[1]); err == nil && m[3] == "duration" {
					d[1] = duration.String() // 825d is 19800h
				}
				// A help text may omit a default that is the zero value, and describe one that is the user's name.
				if d[1] != "[]" && d[1] != "0s" && (m[2] != "by" || d[1] != strconv.Quote(me.Username)) {
					value += " = " + strings.ReplaceAll(d[1], filepath.Dir(program), "")
				}
			}
			h.flags[m[2]] = value
		}
	}
	return h
}

// walk visits a program's commands from the root down.
func walk(t *testing.T, program string, command []string, visit func(command []string, h help)) {
	t.Helper()
	h := helpOf(t, program, command)
	visit(command, h)
	for _, sub := range h.commands {
		if sub != "help" && sub != "completion" {
			walk(t, program, append(slices.Clone(command), sub), visit)
		}
	}
}
