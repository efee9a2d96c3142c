package bridge

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"sluice/core/inventory"
)

func TestCorrectionsAndErasuresNeedTheirRoles(t *testing.T) {
	s, at := newSecured(t), time.Now().Add(-72*time.Hour)
	s.run()
	id := s.report("north/old", "gw", "meter", "power", 40, time.Now())
	s.report("north/old", "gw", "meter", "power", 850, at)
	move := inventory.Edit{Device: id, Set: map[string]string{"place": "north/new"}, Moved: at.Add(36 * time.Hour)}
	_, err := s.devices.Edit(s.Context(), s.client, "test", []inventory.Edit{move}, false)
	s.must(err)
	s.grant("bob", "operator", "place=north/old")
	s.grant("carl", "administrator", "place=north/new")
	exclude := fmt.Sprintf(`POST /api/v1/history/corrections {"device":"meter","measure":"power","action":"exclude",`+
		`"at":%d,"reason":"a test"}`, at.UnixMilli())
	s.expect("carl", exclude, http.StatusForbidden, "a place that you may not edit")
	s.await("the old reading", func() bool { status, _ := s.call("bob", exclude); return status != http.StatusBadRequest })
	s.expect("bob", "GET /api/v1/history/corrections", http.StatusOK, `"author":"bob"`, `"total":1`)
	s.expect("carl", "GET /api/v1/history/corrections?device=meter", http.StatusOK, `"total":0`)

	erase := fmt.Sprintf(`POST /api/v1/history/erasures {"ids":[%q],"reason":"a test"}`, id)
	s.expect("bob", erase, http.StatusForbidden)
	s.expect("carl", erase, http.StatusForbidden)
	s.expect("ana", `POST /api/v1/history/erasures {"ids":["meter"],"reason":"a"}`, http.StatusBadRequest, "preview")
	erasure := s.field("ana", erase, "id")
	withdraw := fmt.Sprintf(`POST /api/v1/history/corrections/withdraw {"id":%q,"reason":"a test"}`, erasure)
	s.expect("ana", withdraw, http.StatusBadRequest, "cannot be withdrawn")
	s.expect("ana", "GET /api/v1/history/corrections", http.StatusOK, `"total":0`)
}
