package reduce

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"sluice/core/payload"
	"sluice/core/payload/decode"
	"sluice/core/vfs"
	"sluice/edge/ingest"
)

var stateRoutes = map[string]ingest.Rule{
	"none":                 {},
	"decode":               {Decode: true},
	"decode and original":  {Decode: true, KeepOriginal: true},
	"dead band":            {DeadBand: &ingest.DeadBand{Absolute: 1}},
	"dead band and decode": {DeadBand: &ingest.DeadBand{Absolute: 1}, Decode: true},
	"window":               {Window: time.Minute},
	"window and dead band": {Window: time.Minute, DeadBand: &ingest.DeadBand{}},
}

// states returns the stored readings that are not numbers.
func (r *rig) states(d *decode.Decoder) (all []string) {
	synctest.Wait()
	for _, m := range r.messages() {
		var result decode.Result
		d.Decode(&m, &result)
		for _, one := range result.Readings {
			if kind := one.Value.Kind(); kind == payload.Text || kind == payload.Boolean {
				all = append(all, fmt.Sprint(one.Device, " ", one.Measure, " ", one.Value))
			}
		}
	}
	return all
}

func TestEveryChangeOfStateReachesARuleThatAsksForIt(t *testing.T) {
	base := decode.Default()
	for _, c := range []struct {
		format, series string
		decoder        *decode.Decoder
	}{
		{`{"temp":40,"drive":{"state":%q}}`, "plant/7/t drive.state", base.WithText([]string{"drive.state"})},
		{`{"temp":40,"drive":{"state":%q},"site":"a"}`, "plant/7/t drive.state", base.WithText([]string{"drive"})},
		{`{"temp":40,"status":%q}`, "plant/7/t status", base.WithText([]string{"status"})},
		{`{"status":%q}`, "plant/7/t status", base.WithText([]string{"status"})},
		{`{"temp":40,"alarms":[%q]}`, "plant/7/t alarms.0", base.WithText([]string{"alarms.*"})},
		{`[{"id":"p1","temp":40,"mode":%q}]`, "plant/7/t/p1 mode", base.WithText([]string{"mode"})},
		{`{"temp":40,"t":%q}`, "plant/7/t t", base.WithTopicText()},
		{`%s`, "plant/7 t", base.WithTopicText()},
	} {
		for name, rule := range stateRoutes {
			synctest.Test(t, func(t *testing.T) {
				r := start(t, vfs.NewMem(), rule)
				var want []string
				for _, state := range []string{"idle", "idle", "tripped", "tripped", "idle", "error", "idle"} {
					r.send(fmt.Sprintf(c.format, state))
					want = append(want, c.series+" "+state)
				}
				got := r.states(c.decoder)
				if rule.DeadBand != nil || rule.Window != 0 {
					got, want = slices.Compact(got), slices.Compact(want)
				}
				if diff := cmp.Diff(want, got); diff != "" {
					t.Errorf("%s, route %s: %s", c.format, name, diff)
				}
				if others := r.states(base); others != nil {
					t.Errorf("%s, route %s: other consumers get %q", c.format, name, others)
				}
			})
		}
	}
}

func TestValueAfterAWordIsAChange(t *testing.T) {
	for name, rule := range stateRoutes {
		synctest.Test(t, func(t *testing.T) {
			r := start(t, vfs.NewMem(), rule)
			r.send("ON", "tripped", "ON", "tripped")
			want := []string{"plant/7 t true", "plant/7 t tripped", "plant/7 t true", "plant/7 t tripped"}
			if diff := cmp.Diff(want, r.states(decode.Default().WithTopicText())); diff != "" {
				t.Errorf("route %s: %s", name, diff)
			}
		})
	}
}

func TestUnchangedStateIsStoredOncePerWindow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := start(t, vfs.NewMem(), stateRoutes["window"])
		for i := range 12 {
			r.send(fmt.Sprintf(`{"temp":40,"drive":{"state":"idle"},"meta":{"uuid":"u%d"}}`, i))
			time.Sleep(10 * time.Second)
		}
		if got := r.states(decode.Default().WithText([]string{"*"})); len(got) != 2 {
			t.Errorf("stored %q", got)
		}
		r.expectCounts(Counts{Readings: 12, Aggregated: 12})
	})
}

func TestOnlyAChangedStateDefeatsADeadBand(t *testing.T) {
	for format, want := range map[string]int{
		`"uptime":"%d seconds"`:                          1,
		`"up":"0T01:02:0%d"`:                             1,
		`"up":"3 days, 1:02:0%d"`:                        1,
		`"up":"2d 3h %dm"`:                               1,
		`"sync":"2026-07-01T10:00:0%d.5+02:00"`:          1,
		`"trace":"0f8fad5b-d9cb-469f-a165-7086772895%d"`: 1,
		`"crc":"A%dF0"`:                                  1,
		`"fault":"E%d"`:                                  3,
		`"fault":"%d-tripped"`:                           3,
		`"fault":"10:00:0%d tripped"`:                    3,
		`"mode":"%dh eco"`:                               3,
	} {
		synctest.Test(t, func(t *testing.T) {
			r := start(t, vfs.NewMem(), stateRoutes["dead band"])
			for i := range 3 {
				r.send(fmt.Sprintf(`{"temp":40,"system":{`+format+`}}`, i))
			}
			if synctest.Wait(); len(r.messages()) != want {
				t.Errorf("%s: stored %d of 3 messages, want %d", format, len(r.messages()), want)
			}
		})
	}
}

func TestInferredUnitStaysInferred(t *testing.T) {
	for name, rule := range stateRoutes {
		synctest.Test(t, func(t *testing.T) {
			r := start(t, vfs.NewMem(), rule)
			r.send(`{"total_kwh":5,"temp":"20 °C"}`)
			time.Sleep(2 * time.Minute)
			synctest.Wait()
			got := map[string]bool{}
			for _, m := range r.messages() {
				var result decode.Result
				decode.Default().Decode(&m, &result)
				for _, one := range result.Readings {
					got[one.Unit] = one.UnitInferred
				}
			}
			if diff := cmp.Diff(map[string]bool{"kWh": true, "°C": false}, got); diff != "" {
				t.Errorf("route %s: %s", name, diff)
			}
		})
	}
}
