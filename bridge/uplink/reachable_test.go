package uplink

import (
	"bytes"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestEachWarningOfAnUnreachableClusterIsEndedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		u := &Uplink{o: Options{Logger: slog.New(slog.NewTextHandler(&log, nil))}, repeats: map[string]time.Time{}}
		u.reachable()
		for range 3 { // only the first is logged, because all are within a minute
			time.Sleep(time.Second)
			u.warn("unreachable", "uplink cannot reach the cluster", "err", io.EOF)
			time.Sleep(time.Second)
			u.reachable()
		}
		if got := strings.Count(log.String(), "reaches the cluster again"); got != 1 {
			t.Errorf("%d recoveries are logged, want 1:\n%s", got, &log)
		}
	})
}
