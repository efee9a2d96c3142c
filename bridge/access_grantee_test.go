package bridge

import (
	"strings"
	"testing"
)

func TestAMistypedGrantWidensNoAccess(t *testing.T) {
	s := newSecured(t)
	s.run()
	s.expect("ana", "POST /api/v1/grants "+grantBody("user:Carl", "viewer", "place=north"), 400, `use \"carl\"`)
	s.expect("ana", "POST /api/v1/grants "+grantBody("Dora", "viewer", "place=north"), 200, `"pending":true`, "warning")
	s.expect("ana", "GET /api/v1/grants", 200, `"pending":true`)
	s.setUsers("ana bob carl dora")
	s.expect("dora", getSession, 401, "dora has no role")
	s.expect("bob", getSession, 200, ownRights)

	s.setUsers("ana bob carl Dora eve")
	s.expect("Dora", getSession, 200, viewerRights)
	if list := s.expect("ana", "GET /api/v1/grants", 200); strings.Contains(list, "pending") {
		t.Errorf("the login exists, but the list is %s", list)
	}
}
