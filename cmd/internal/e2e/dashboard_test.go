//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kgo"
)

// site is a core and a bridge in separate processes, with a browser on the dashboard.
type site struct {
	t            *testing.T
	dir          string
	core, bridge *process
	client       *kgo.Client
	ctx          context.Context
}

func startSite(t *testing.T, rules string) *site {
	s := &site{t: t, dir: t.TempDir()}
	if err := os.WriteFile(filepath.Join(s.dir, "alerts.yaml"), []byte(rules), 0o600); err != nil {
		t.Fatal(err)
	}
	s.startCore()
	var err error
	if s.client, err = kgo.NewClient(kgo.SeedBrokers(port(9092)), kgo.AllowAutoTopicCreation()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.client.Close)
	s.startBridge()
	s.ctx = browser(t, "en")
	s.do(chromedp.EmulateViewport(1920, 1080), chromedp.Navigate("http://"+port(8090)+"/"))
	return s
}

func (s *site) startCore() {
	s.core = launch(s.t, "serves:", nil, filepath.Join(root(s.t), "bin", "sluice"), "core",
		"--data", filepath.Join(s.dir, "core"), "--kafka", port(9092), "--node", port(9093), "--http", port(9644))
}

func (s *site) startBridge() {
	s.bridge = launch(s.t, "http://"+port(8090), nil, filepath.Join(root(s.t), "bin", "sluice"), "bridge",
		"--core", port(9092), "--page", port(8090), "--data", filepath.Join(s.dir, "bridge"),
		"--alerts", filepath.Join(s.dir, "alerts.yaml"))
}

// relayed is a record as a gateway forwards it.
func relayed(topic, value string, arrival time.Time) *kgo.Record {
	return &kgo.Record{Topic: "mqtt", Key: []byte(topic), Value: []byte(value), Timestamp: arrival,
		Headers: []kgo.RecordHeader{
			{Key: "gateway.name", Value: []byte("quay")},
			{Key: "gateway.time", Value: strconv.AppendInt(nil, arrival.UnixMilli(), 10)},
		}}
}

func (s *site) produce(records ...*kgo.Record) {
	s.t.Helper()
	if err := s.client.ProduceSync(s.ctx, records...).FirstErr(); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) do(actions ...chromedp.Action[chromedp.Void]) {
	s.t.Helper()
	if err := chromedp.Do(s.ctx, actions...); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) until(expression string) {
	s.t.Helper()
	until(s.t, s.ctx, expression, expression)
}

func (s *site) shows(selector, text string) {
	s.t.Helper()
	s.until(fmt.Sprintf(`[...document.querySelectorAll(%q)].some((e) => e.checkVisibility() &&
		e.innerText.replace(/\s+/g, ' ').includes(%q))`, selector, text))
}

func (s *site) click(selector string) {
	s.t.Helper()
	s.until(fmt.Sprintf("[...document.querySelectorAll(%q)].slice(0, 1).map((e) => e.click()).length > 0", selector))
}

const siteRules = `rules:
  - {name: thaw, topic: mqtt, measures: [temperature], by: device, function: maximum, above: -15}`

func TestDashboardAtNight(t *testing.T) {
	r := enter(startSite(t, siteRules))
	r.shows(".figure", "No alerts")
	r.shows("#state", "Live")
	r.checkDevicePage()

	r.bridge.stop(syscall.SIGTERM)
	r.shows("#banner", "No connection to the bridge")
	r.startBridge()
	r.shows("#state", "Last reading")
	r.shows(`[data-place="Écoles"]`, "1,234,300")
	r.open("history?zone=Écoles&device=meter")
	r.press("Technical details")
	r.shows("#last-message", "1234600")

	r.press("Overview")
	r.core.stop(syscall.SIGTERM)
	r.shows("#banner", "The bridge cannot read from the core")
	r.shows("#state", "Outdated")
	r.shows(".figure", "Possibly outdated")
	r.until("!document.querySelector('[data-tone=good]') && fetch('livez').then((r) => r.ok)")
	r.startCore()
	r.until("['live', 'quiet'].includes(document.body.dataset.state) && document.querySelector('#banner').hidden")
	r.checkLog()
}

// checkDevicePage follows a slow meter from the search to its charts.
func (r *room) checkDevicePage() {
	now := time.Now()
	for i, minutes := range []int{172, 157, 142, 127, 37, 22, 7} {
		at := now.Add(-time.Duration(minutes) * time.Minute)
		r.produce(relayed("city/Écoles/energy/meter", strconv.Itoa(1_234_000+100*i), at),
			relayed("city/Écoles/energy/annex", "1234000", at),
			relayed("city/Écoles/temperature/meter", fmt.Sprintf(`{"temperature":-20,"door":%v}`, i == 2),
				at.Add(-time.Second)))
	}
	r.shows(`[data-place="Écoles"]`, "1,234,300")
	r.fill("Search devices", "ecoles meter")
	r.sees("All 1")
	r.press("meter")
	r.until(`/Energy 1,234,600 ([7-9]|1\d) min ago/.test(flat(area().innerText))`) // it ages while the test runs
	r.sees("Gateway quay", "thaw: maximum above -15")
	r.press("Technical details")
	r.shows("#last-message", "1234600")
	const hours = "[...document.querySelectorAll('.plot')].map((p) => Math.round((p.ariaValueMax-p.ariaValueMin)/36e5))"
	r.fill("Time range", "Last 24 hours")
	r.until(hours + ".join() === '24,24,24'")

	const corner = `((plot) => (plot.scrollIntoView({block: 'center'}), plot.getBoundingClientRect().toJSON()))(
		document.querySelector('.plot .u-over'))`
	box, left := evaluate[struct{ Right, Top, Width float64 }](r, corner), chromedp.ButtonType("left")
	r.do(chromedp.MouseEvent("mousePressed", box.Right-box.Width/4, box.Top+10, left),
		chromedp.MouseEvent("mouseReleased", box.Right-1, box.Top+10, left))
	r.until(hours + ".join() === '6,6,6'")

	r.press("quay")
	r.shows("tbody", "quay")
	r.audit("gateways")
	r.press("Overview")
	r.audit("overview")
}
