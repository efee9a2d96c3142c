//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestDashboardSize measures the figures in docs/reference/bridge-performance.md: 10,000 devices in 80 zones send five
// measures every ten seconds. It runs only if DASHBOARD_SIZE gives the duration. Six minutes include a save of the
// history.
func TestDashboardSize(t *testing.T) {
	length, err := time.ParseDuration(os.Getenv("DASHBOARD_SIZE"))
	if err != nil {
		t.Skip("set DASHBOARD_SIZE=6m to measure")
	}
	const devices, zones, interval = 10_000, 80, 10
	s := enter(startSite(t, siteRules))
	s.shows("#state", "Live")
	s.until(`(window.tasks = [], new PerformanceObserver((l) => tasks.push(...l.getEntries().map((e) => e.duration)))
		.observe({type: 'longtask'}), true)`)
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for second := range int(length.Seconds()) {
		var records []*kgo.Record
		for i := second % interval; i < devices; i += interval {
			zone, temperature := i%zones, -20+float64((i+second)%30)/10
			if i%211 == 0 {
				temperature = 5
			}
			lat, lon := 48+float64(zone/10)/50+float64(i*37%100)/6000, 2+float64(zone%10)/35+float64(i*13%97)/4000
			records = append(records, relayed(fmt.Sprintf("city/district-%d/temperature/unit-%d", zone, i), fmt.Sprintf(
				`{"temperature":%.1f,"humidity":%d,"battery":%d,"power":%d,"door":%v,"lat":%.5f,"lon":%.5f}`,
				temperature, 40+(i+second)%20, 100-i%50, 800+i*second%90, i%9 == 0, lat, lon), time.Now()))
		}
		s.produce(records...)
		<-ticker.C
	}
	s.sees("10,000 of 10,000 reporting")
	s.until("document.querySelectorAll('.map .cluster').length > 10")
	snapshot(t, s.ctx, "size")
	tasks, err := chromedp.Run(s.ctx, chromedp.Evaluate[string](
		"`${tasks.length}, ${tasks.reduce((a, b) => a + b, 0)} ms in total, at most ${Math.max(0, ...tasks)} ms`"))
	t.Logf("tasks of over 50 ms in the browser: %s (%v)", tasks, err)

	began := time.Now()
	s.fill("Search devices", "unit-4711")
	s.sees("All 1 ")
	t.Logf("search: %v", time.Since(began))
	began = time.Now()
	s.press("unit-4711")
	s.until("document.querySelectorAll('.plot').length === 5")
	t.Logf("device page: %v", time.Since(began))

	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.bridge.cmd.Process.Pid))
	t.Logf("bridge: %s (%v)", regexp.MustCompile(`(VmHWM|VmRSS|RssAnon).*`).FindAll(status, -1), err)
	s.bridge.stop(syscall.SIGTERM)
	t.Logf("bridge CPU time: %v", s.bridge.cmd.ProcessState.UserTime()+s.bridge.cmd.ProcessState.SystemTime())
}
