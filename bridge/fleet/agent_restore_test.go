package fleet

import (
	"log/slog"
	"testing"
	"time"
)

type restoredHost struct {
	reportingHost
	restores int64
}

func (h *restoredHost) Restores() int64 { return h.restores }

func TestIdleGatewayReportsAfterARestore(t *testing.T) {
	host, now := &restoredHost{}, time.Now()
	settings := AgentSettings{Report: ReportConfig{Interval: 5 * time.Minute}}
	a := NewAgent("gw", "id", host, nil, settings, slog.New(slog.DiscardHandler))
	for _, restored := range []bool{false, true, false} {
		a.last, a.lastAt = new(host.Report()), now // as after sending it
		if restored {
			host.restores++
		}
		now = now.Add(trafficInterval)
		if due := a.dueReport(now) != nil; due != restored {
			t.Errorf("restored: %t, but a report is due: %t", restored, due)
		}
	}
}
