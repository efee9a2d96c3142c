package sim

import (
	"context"
	"fmt"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"sluice/core/vfs"
	"sluice/core/wait"
	"sluice/loadtest/history"
)

// compareReplicas waits until the segment files of all replicas are intact and equal. Waiting lets followers apply
// the last entries, and lets the scrub find and repair corruption.
func (w *world) compareReplicas(ctx context.Context) {
	var starts kadm.ListedOffsets // needed only if the files differ
	if err := retry(ctx, func() error {
		err := w.replicasDiffer(starts)
		if err != nil {
			w.logf("replicas differ: %v", err)
			wait.Sleep(ctx, 2*time.Second)
			if listed, err := w.operator.kafka.ListLocalLogStartOffsets(ctx); err == nil {
				starts = listed
			}
		}
		return err
	}); err != nil {
		w.failf("replicas differ", "%v", err)
	}
}

func (w *world) replicasDiffer(starts kadm.ListedOffsets) error {
	const copies = "replicas" // package history reads real files
	check(os.RemoveAll(copies))
	var dirs []string
	for _, m := range w.nodes {
		dirs = append(dirs, path.Join(copies, m.name))
		check(os.MkdirAll(dirs[len(dirs)-1], 0o700))
		for _, name := range liveSegments(m.disk.files(dataDir), starts) {
			check(os.MkdirAll(path.Join(copies, m.name, path.Dir(name)), 0o700))
			check(os.WriteFile(path.Join(copies, m.name, name), must(vfs.ReadFile(m.disk.mem, name)), 0o600))
		}
	}
	for _, r := range must(history.FindReplicas(dirs...)) {
		r.Compacted = true // offsets may be missing; the workloads know where they must not be
		report := must(history.CompareReplicas(r))
		if len(report.Violations) > 0 {
			return fmt.Errorf("%s: %s; files: %s", r.Name, report.Violations[0].Detail, w.listFiles(r.Name))
		}
		if ends := slices.DeleteFunc(report.Ends, func(end int64) bool { return end == 0 }); len(ends) > 0 &&
			slices.Min(ends) != slices.Max(ends) {
			return fmt.Errorf("%v end at %v", r.Dirs, ends)
		}
		w.result.Counts["batches compared between replicas"] += int(report.Batches)
	}
	return nil
}

// liveSegments selects the segments from sorted file names. It omits those of partitions that are being deleted or
// moved, and those below the local start offset: they stay until the next checkpoint, but are no longer replicated.
func liveSegments(files []string, starts kadm.ListedOffsets) (live []string) {
	startOf := map[string]int64{}
	starts.Each(func(o kadm.ListedOffset) { startOf[fmt.Sprint(o.Topic, "-", o.Partition)] = o.Offset })
	for _, name := range files {
		dir := path.Dir(name)
		base, err := strconv.ParseInt(strings.TrimSuffix(path.Base(name), ".log"), 10, 64)
		if err != nil || isSetAside(dir) {
			continue
		}
		if n := len(live); n > 0 && path.Dir(live[n-1]) == dir && base <= startOf[path.Base(dir)] {
			live = live[:n-1]
		}
		live = append(live, name)
	}
	return live
}

// listFiles describes the segment files of a partition on each node.
func (w *world) listFiles(partition string) (list string) {
	for _, m := range w.nodes {
		list += "\n        " + m.name + ":"
		for _, name := range m.disk.files(dataDir) {
			if strings.HasPrefix(name, path.Join(dataDir, partition)) && strings.Contains(name, ".log") {
				list += fmt.Sprintf(" %s=%d", strings.TrimLeft(path.Base(name), "0"), must(m.disk.mem.Stat(name)).Size())
			}
		}
	}
	return list
}

func isSetAside(dir string) bool {
	return strings.HasSuffix(dir, "-deleted") || strings.HasSuffix(dir, "-stray") || strings.HasSuffix(dir, "-move")
}
