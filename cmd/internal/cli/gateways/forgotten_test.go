package gateways

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"sluice/bridge/fleet"
)

func TestGatewaysThatARestoreHasForgotten(t *testing.T) {
	var rows []certificateRow
	for _, name := range []string{"renewed", "replaced", "approved", "copied"} {
		rows = append(rows, certificateRow{Name: name, State: "valid", ID: "a", Expires: time.Unix(2, 0)})
	}
	report := func(name, id string, expires int64) fleet.Gateway {
		r := fleet.Report{Name: name, ID: id}
		if expires > 0 {
			r.Certificate = &fleet.Certificate{Expires: time.Unix(expires, 0)}
		}
		return fleet.Gateway{Report: r}
	}
	got := map[string]string{}
	for _, row := range withForgotten(rows, []fleet.Gateway{
		report("renewed", "a", 3), report("replaced", "b", 3), report("approved", "b", 1), report("copied", "b", 2),
		report("new", "c", 3), report("from sluice init", "d", 0),
	}) {
		if row.Remedy != "" {
			got[row.Name] = row.State
		}
	}
	want := map[string]string{"replaced": "replaced after backup", "new": "joined after backup"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}
