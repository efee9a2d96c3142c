package doctor

import (
	"strings"
	"testing"
	"time"

	"sluice/bridge/fleet"
)

func TestSilentGatewayWithAnOverdueCertificate(t *testing.T) {
	c := &fleet.Certificate{Expires: time.Now().Add(time.Hour), Overdue: time.Now().Add(-time.Hour)}
	found := judgeGateways([]Reported{{Report: fleet.Report{Name: "pump", ID: "1", Certificate: c}, Silent: true}})
	if len(found) != 2 || !strings.Contains(found[1].Text, "pump/1: the gateway's certificate expires at") {
		t.Errorf("the findings are %+v", found)
	}
}
