package proc

import (
	"fmt"
	"os"
	"runtime/debug"
	"strings"

	"golang.org/x/sys/unix"
)

// Trim releases the memory that only the start has used: the garbage of package initialisation, and the mapped pages of
// the program, most of which belong to features that are not configured. A page that is needed again comes back from
// the page cache.
func Trim() {
	debug.FreeOSMemory()
	program, _ := os.Executable()
	smaps, _ := os.ReadFile("/proc/self/smaps") // without it, there are no mappings to release
	for _, m := range unmodifiedMappings(string(smaps), program) {
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, m.start, m.end-m.start, unix.MADV_DONTNEED) // only advice
	}
}

type mapping struct{ start, end uintptr }

// unmodifiedMappings returns the read-only mappings of a file, except those in which the loader or a debugger has
// changed a page.
func unmodifiedMappings(smaps, file string) (all []mapping) {
	var last mapping
	for line := range strings.Lines(smaps) {
		fields := strings.Fields(line)
		switch {
		case len(fields) == 6 && fields[5] == file && !strings.Contains(fields[1], "w"):
			_, _ = fmt.Sscanf(fields[0], "%x-%x", &last.start, &last.end)
		case len(fields) == 3 && fields[0] == "Anonymous:":
			if last.end > last.start && fields[1] == "0" {
				all = append(all, last)
			}
			last = mapping{}
		}
	}
	return all
}
