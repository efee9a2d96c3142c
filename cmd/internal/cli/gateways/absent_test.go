package gateways

import (
	"strings"
	"testing"
	"time"

	"sluice/bridge/fleet"
	"sluice/cmd/internal/authority/issuer"
)

func TestGatewaysThatJoinedWithoutReportingAreListed(t *testing.T) {
	now := time.Now()
	got := absent([]issuer.Gateway{
		{Name: "working", Machine: "a", Expires: now}, {Name: "stolen", Revoked: true, Expires: now},
		{Name: "unstarted", Expires: now}, {Name: "cut-off", Machine: "b", Expires: now},
	}, []fleet.Gateway{{Report: fleet.Report{Name: "working"}}}, now)
	if len(got) != 2 || !strings.Contains(got[0], "unstarted has joined, but has no report: it has not contacted") ||
		!strings.Contains(got[1], "cut-off has joined, but has no report: it has started") {
		t.Errorf("got %q", got)
	}
}
