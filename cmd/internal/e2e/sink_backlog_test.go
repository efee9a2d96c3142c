//go:build e2e

package e2e

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/connect"
	"sluice/core/objstore"
	"sluice/core/objstore/objstoretest"
	"sluice/core/vfs"
)

// TestBacklogOnSeaweedFS gives the figures in docs/reference/bridge-performance.md. Each record has a random time
// within the backlog, which is the worst case for date partitions.
func TestBacklogOnSeaweedFS(t *testing.T) {
	days, err := strconv.Atoi(os.Getenv("BACKLOG_DAYS"))
	if err != nil {
		t.Skip("a measurement: set BACKLOG_DAYS")
	}
	const records, measures = 350_000, 8
	bucket, env := objstoretest.SeaweedFS(t)
	client, random := startCoreWithInput(t), rand.New(rand.NewPCG(1, 2))
	for range records {
		value := []byte("{")
		for m := range measures {
			value = fmt.Appendf(value, `"m%d":%.1f,`, m, 20+5*random.NormFloat64())
		}
		value[len(value)-1] = '}'
		age := time.Duration(1+random.IntN(days*24*60*60)) * time.Second
		client.Produce(t.Context(), &kgo.Record{Key: fmt.Append(nil, "plant/", random.IntN(1000)), Value: value,
			Timestamp: firstSampleDay.Add(-age)}, nil)
	}
	noError(t, client.Flush(t.Context()))

	connector := startConnectors(t, environment(env),
		fmt.Sprintf("connectors: [{name: lake, topics: [mqtt], files: {location: %q, flushInterval: 1h}}]", bucket))
	peaks := make(chan string)
	go func() { peaks <- watchPeaks(connector) }()
	var status connect.Status
	for tick := time.Tick(time.Second); status.Written+status.Buffered < records; <-tick { // up to the test's timeout
		status, err = connectorStatus("lake")
		noError(t, err)
	}
	noError(t, connector.cmd.Process.Kill()) // the rest is in the buffer
	peak := <-peaks

	store, err := objstore.Open(vfs.OS, bucket, func(name string) string { return env[name] })
	noError(t, err)
	files, err := globParquet(t, store)
	noError(t, err)
	var rows, size int64
	for _, data := range files {
		f, err := parquet.OpenFile(bytes.NewReader(data), int64(len(data)))
		noError(t, err)
		rows, size = rows+f.NumRows(), size+f.Size()
	}
	state := connector.cmd.ProcessState
	t.Logf("%d days: %d readings in %d files of %d bytes, %s, CPU time %s", days, rows, len(files), size, peak,
		state.UserTime()+state.SystemTime())
	if rows != status.Written*measures || status.Written < records/2 {
		t.Errorf("the files have %d readings, and the status is %+v", rows, status)
	}
}

// watchPeaks samples a process until it ends.
func watchPeaks(p *process) string {
	dir, memory, files := fmt.Sprint("/proc/", p.cmd.Process.Pid), "", 0
	highWaterMark := regexp.MustCompile(`VmHWM:\s*(.*)`)
	for tick := time.Tick(20 * time.Millisecond); ; {
		open, _ := os.ReadDir(dir + "/fd") // both fail once the process has ended
		status, _ := os.ReadFile(dir + "/status")
		if found := highWaterMark.FindSubmatch(status); found != nil {
			memory, files = string(found[1]), max(files, len(open))
		}
		select {
		case <-tick:
		case <-p.done:
			return fmt.Sprintf("at most %s of memory and %d open files", memory, files)
		}
	}
}
