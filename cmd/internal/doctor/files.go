package doctor

import (
	"context"
	"fmt"
	"math"
	"os"
	"strconv"
	"strings"
)

// OpenFiles checks how many files the process may open: that of the node or gateway if it runs, else one that is started from here.
func OpenFiles(m *Machine) Check {
	return Check{"open-files", func(ctx context.Context) []Finding {
		who, of := "a process started from this shell", "self"
		if p := m.process(ctx); p.PID != 0 {
			who, of = p.String(), strconv.Itoa(p.PID)
		}
		limits, err := os.ReadFile("/proc/" + of + "/limits")
		if err != nil {
			return unseen("Compare `ulimit -n` with what the node needs.", err)
		}
		limit, err := parseFileLimit(string(limits))
		if err != nil {
			return unseen("Compare `ulimit -n` with what the node needs.", err)
		}
		return judgeFiles(who, limit, m.Files)
	}}
}

// parseFileLimit reads the line "Max open files  1024  524288  files". The second number counts: every process of the project raises its limit to that.
func parseFileLimit(limits string) (uint64, error) {
	for line := range strings.SplitSeq(limits, "\n") {
		rest, ok := strings.CutPrefix(line, "Max open files")
		if f := strings.Fields(rest); ok && len(f) >= 2 {
			if f[1] == "unlimited" {
				return math.MaxUint64, nil
			}
			return strconv.ParseUint(f[1], 10, 64)
		}
	}
	return 0, fmt.Errorf("the system does not report the limit of open files")
}

// filesLeast is what a process cannot do without: its own files, a few connections and segments.
const filesLeast = 256

func judgeFiles(who string, limit, wanted uint64) []Finding {
	const advice = "Raise the open file limit to at least %d (`ulimit -n`, or LimitNOFILE= in the systemd unit), " +
		"and restart the process."
	switch {
	case limit < filesLeast:
		return []Finding{failure(fmt.Sprintf(advice, wanted), "%s may open %d files, which is too few", who, limit)}
	case limit < wanted:
		return []Finding{warning(fmt.Sprintf(advice, wanted),
			"%s may open %d files: too few for the expected number of connections", who, limit)}
	case limit == math.MaxUint64:
		return fine("%s may open any number of files", who)
	}
	return fine("%s may open %d files", who, limit)
}
