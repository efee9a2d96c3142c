package inventory

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice/core/payload/decode"
)

// series publishes a message, writes the discoveries, and returns the readings as DEVICE|MEASURE.
func (s *site) series(d *decode.Decoder, topic, value string) string {
	time.Sleep(time.Second)
	out := decode.Result{Discover: true}
	d.Decode(sent(hub, topic, value, time.Now()), &out)
	s.append(s.proposed())
	var all []string
	for _, r := range out.Readings {
		all = append(all, r.Device+"|"+r.Measure)
	}
	return strings.Join(all, " ")
}

func (s *site) alternating() (all string) {
	for _, d := range s.Alternating() {
		all += fmt.Sprint(d.Name, " ", d.Seen.Identifier, d.Seen.Values)
	}
	return all
}

// The earlier series are those that the decoder of 544e558c gives.
func TestDevicesKeepTheSeriesOfEarlierRules(t *testing.T) {
	for _, c := range []struct{ payload, earlier, current, outdated string }{
		{`{"tags":{"D1:00:00:00:00:56":{"t":3}}}`, "a|tags.D1:00:00:00:00:56.t", "a/D1:00:00:00:00:56|t", "device"},
		{`{"event":{"targetName":"projects/p/devices/d7","t":3}}`, "a|event.t", "a/d7|event.t", "device"},
		{`{"state":{"deviceMac":"c0ffee","t":3}}`, "a|state.t", "a/c0ffee|state.t", "device"},
		{`{"info":{"device_id":"d7"},"t":3}`, "a|t", "a/d7|t", "device"},
		{`{"meter_no":17,"t":3}`, "a|meter_no a|t", "a/17|t", "device"},
		{`[{"measurand":"I","phase":"L1","value":1},{"measurand":"U","value":2}]`, "a|0 a|1", "a|I.L1 a|U", "readings"},
		{`{"all":[{"type":"in","w":1},{"type":"out","w":2}]}`, "a|all.0.w a|all.1.w", "a|all.in.w a|all.out.w", "readings"},
	} {
		simulate(t, "", func(s *site) {
			s.want(s.series(s.decoder, "a", c.payload), c.current)
			s.want(s.series(s.decoder, "a", c.payload), c.current)
		})
		simulate(t, "", func(s *site) {
			a := Address{Name: "a"}
			seen := Seen{First: time.Now(), Changed: time.Now(), Senders: []Sender{hub}, Topic: "mqtt"}
			s.append([]*Device{{ID: a.ID(), Address: a, Seen: seen, Version: 1}})
			s.want(s.series(s.decoder, "a", c.payload), c.earlier)
			s.want(s.series(s.decoder.WithText([]string{"mode"}), "a", c.payload), c.earlier)
			s.want(s.list(), ":a:active")
			d, _ := s.Device(a.ID())
			s.want(d.Seen.Outdated, c.outdated)
			s.want(s.series(s.decoder, "b", c.payload), strings.ReplaceAll(" "+c.current, " a", " b")[1:])

			s.edit(Edit{Device: a.ID(), Set: map[string]string{"decoding_rules": "current"}})
			s.want(s.series(s.decoder, "a", c.payload), c.current)
			d, _ = s.Device(a.ID())
			s.want(d.Seen.Outdated, "")
		})
	}
}

func TestHistoryFromBeforeTheRegistryKeepsItsSeries(t *testing.T) {
	simulate(t, "", func(s *site) {
		s.SetHistory(func(yield func(Address) bool) { yield(Address{Name: "a"}) })
		s.want(s.series(s.decoder, "a", `{"uptime":1}`), "a|uptime")
		s.want(s.series(s.decoder, "a", `{"deviceMac":"c0ffee","t":3}`), "a|t")
	})
}

func TestAlternatingIdentifierIsReportedAndSplit(t *testing.T) {
	for _, c := range []struct{ format, field, measure string }{
		{`{"id":%d,"state":{"t":3}}`, "id", "state.t"},
		{`{"channel":%d,"t":3}`, "channel", "t"},
		{`{"origin":{"probeId":"%d"},"t":3}`, "origin.probeId", "t"},
		{`{"id":99,"data":[{"ts":"","id":%d,"t":3}]}`, "[].id", "t"},
	} {
		simulate(t, "", func(s *site) {
			publish := func(n int) string {
				now := fmt.Sprint(`"ts":`, time.Now().Unix())
				return s.series(s.decoder, "a", strings.Replace(fmt.Sprintf(c.format, n), `"ts":""`, now, 1))
			}
			for i := range 5 * 30 {
				s.want(publish(i%30), "a|"+c.measure)
			}
			s.want(s.alternating(), "a "+c.field+"[1 2]")

			s.edit(Edit{Device: "a", Action: ActionRetire, Set: map[string]string{"split_by": c.field}})
			s.want(publish(1)+" "+publish(2), "a/1|"+c.measure+" a/2|"+c.measure)
			s.want(s.list()+s.alternating(), ":a:retired :a/1:active :a/2:active")

			s.edit(Edit{Device: "a", Action: ActionRestore, Set: map[string]string{"split_by": ""}})
			s.want(publish(1)+" "+s.alternating(), "a|"+c.measure+" a "+c.field+"[1 2]")
			s.edit(Edit{Device: "a", Set: map[string]string{"confirmed." + c.field: "yes"}})
			for i := range 10 {
				publish(i % 2)
			}
			s.want(s.alternating(), "")
		})
	}
}

func TestOneDeviceDoesNotAlternate(t *testing.T) {
	for name, message := range map[string]func(i int) string{
		"ids of messages":   func(i int) string { return fmt.Sprintf(`{"id":%d,"t":3}`, i) },
		"replaced hardware": func(i int) string { return fmt.Sprintf(`{"id":%d,"t":3}`, i/10) },
		"roaming":           func(i int) string { return fmt.Sprintf(`{"gatewayId":"g%d","t":3}`, i%2) },
		"states":            func(i int) string { return fmt.Sprintf(`{"mode":"m%d","t":3}`, i%2) },
		"ids of measures":   func(i int) string { return fmt.Sprintf(`{"id":%d,"t%[1]d":3}`, i%2) },
		"repeated samples": func(int) string {
			return `[{"id":1,"ts":1700000000,"t":3},{"id":2,"ts":1700000060,"t":4}]`
		},
	} {
		simulate(t, "", func(s *site) {
			for i := range 20 {
				s.series(s.decoder, "a", message(i))
			}
			if got := s.alternating(); got != "" {
				t.Errorf("%s: %s", name, got)
			}
		})
	}
}

func TestSplitDoesNotEvadeABinding(t *testing.T) {
	simulate(t, "", func(s *site) {
		s.series(s.decoder, "a", `{"id":1,"t":3}`)
		s.edit(Edit{Device: "a", Set: map[string]string{"split_by": "id", "gateways": "south"}})
		s.want(s.series(s.decoder, "a", `{"id":1,"t":3}`), "")
	})
}
