package bridge

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/bridge/internal/access"
	"sluice/bridge/internal/access/audit"
	"sluice/core/inventory"
	"sluice/core/systopic"
	"sluice/core/topiclog"
)

const (
	getSession = "GET /api/v1/session"
	// The permissions of a user of the users file, and those of a viewer of some devices.
	ownRights    = `"rights":{"acknowledge":"all","view":"all"}`
	viewerRights = `"rights":{"view":"some"}`
)

func TestARoleReplacesThePermissionsOfTheLogin(t *testing.T) {
	s := newSecured(t)
	s.config.Dashboard.Commands.Senders = []string{"carl"}
	s.run()
	s.expect("carl", getSession, 200, `"rights":{"acknowledge":"all","command":"all","view":"all"}`)
	s.expect("bob", "POST /api/v1/grants "+grantBody("bob", "administrator", ""), 403)
	s.expect("bob", `POST /api/v1/tokens {"name":"mine"}`, 403)
	stream := s.send("carl", "GET /events")
	s.grant("carl", "viewer", "place=north")
	_, err := io.Copy(io.Discard, stream.Body) // it ends, because it has all devices
	s.must(err)
	s.expect("carl", getSession, 200, viewerRights, `"scope":["place=north"]`)
	s.expect("carl", `POST /api/v1/alerts/acknowledge {"alert":"a"}`, 403)
	s.revoke("carl", "viewer", "place=north")
	s.expect("carl", getSession, 401, "carl has no role")
	s.expect("", `POST /api/v1/login {"user":"carl","password":"carl"}`, 403, "carl has no role")
	s.expect("ana", "GET /api/v1/grants", 200, `{"subject":"user:carl","role":"","select":""}`)
	s.expect("bob", getSession, 200, ownRights)

	s.stop()
	s.config.Dashboard.Login.RolesOnly = true
	s.run()
	s.expect("bob", getSession, 401)
}

func TestGrantsAreChecked(t *testing.T) {
	s := newSecured(t)
	s.run()
	s.grant("carl", "administrator", "place=north")
	for body, status := range map[string]int{
		`{"subject":"sso:a","role":"viewer"}`:                            400,
		`{"subject":"sso:a","role":"viewer","selector":"place=north"}`:   400,
		grantBody("sso:a", "owner", "place=north"):                       400,
		grantBody("group:", "viewer", "place=north"):                     400,
		grantBody("sso:a", "viewer", "place = north"):                    400,
		grantBody("sso:a", "viewer", " "):                                403,
		grantBody("sso:a", "viewer", "place=north,south"):                403,
		grantBody("bob", "viewer", "place=north"):                        403, // it would take the rest from bob
		grantBody("sso:A@Example.org", "operator", "place=north/school"): 200,
	} {
		s.expect("carl", "POST /api/v1/grants "+body, status)
	}
	s.expect("carl", "GET /api/v1/grants", 200, `"subject":"sso:a@example.org"`, `"author":"carl"`)
}

// restoreDocuments recreates the topic with its records before an offset.
func (s *secured) restoreDocuments(before int64) {
	s.Helper()
	logs, err := topiclog.Describe(s.Context(), s.client, systopic.Documents)
	s.must(err)
	var kept []*kgo.Record
	s.must(logs[0].Scan(s.Context(), 0, before, func(r *kgo.Record) {
		kept = append(kept, &kgo.Record{Topic: systopic.Documents, Key: r.Key, Value: r.Value})
	}))
	_, err = kadm.NewClient(s.client).DeleteTopic(s.Context(), systopic.Documents)
	s.must(err)
	_, err = kadm.NewClient(s.client).CreateTopic(s.Context(), 1, 1, nil, systopic.Documents)
	s.must(err)
	s.client.PurgeTopicsFromClient(systopic.Documents)
	s.must(s.client.ProduceSync(s.Context(), kept...).FirstErr())
}

func TestARestoreWidensNoAccess(t *testing.T) {
	s := newSecured(t)
	s.run()
	s.grant("carl", "viewer", "")
	token := s.field("ana", `POST /api/v1/tokens {"name":"old"}`, "token")
	const backup = 2 // records
	s.revoke("carl", "viewer", "")
	s.grant("bob", "viewer", "place=north")
	s.expect("ana", fmt.Sprintf(`POST /api/v1/tokens/revoke {"id":%q}`, strings.Split(token, "_")[1]), 200)
	s.stop()
	s.restoreDocuments(backup)
	s.run()
	for _, who := range []string{"carl", "bob", token} {
		s.expect(who, getSession, 401)
	}
	s.expect("ana", "GET /api/v1/grants", 200, `"user:bob","role":"","select":"","restored":true`)
	s.grant("carl", "viewer", "place=north")
	s.expect("carl", getSession, 200, viewerRights)
}

func TestUnloadedRolesAdmitOnlyTheAdministrators(t *testing.T) {
	s := newSecured(t)
	s.cluster.ControlKey(int16(kmsg.Metadata), func(request kmsg.Request) (kmsg.Response, error, bool) {
		s.cluster.KeepControl()
		r := request.(*kmsg.MetadataRequest)
		if len(r.Topics) != 1 || r.Topics[0].Topic == nil || *r.Topics[0].Topic != systopic.Documents {
			return nil, nil, false
		}
		response := r.ResponseKind().(*kmsg.MetadataResponse)
		response.Topics = []kmsg.MetadataResponseTopic{
			{Topic: r.Topics[0].Topic, ErrorCode: kerr.TopicAuthorizationFailed.Code},
		}
		return response, nil, true
	})
	s.start()
	s.expect("bob", getSession, 503, "the roles are not available")
	s.expect("ana", getSession, 200, `"administer":"all"`)
	s.expect("", "GET /metrics", 401)
	s.expect("ana", "GET /metrics", 200)

	s.stop()
	s.config.Dashboard.Login.Administrators = nil // as in earlier releases, whose user may lack the permission
	s.start()
	s.expect("bob", getSession, 200, ownRights)
	s.expect("", "GET /metrics", 200)
}

func TestTokenEndsWithItsOwnersAccess(t *testing.T) {
	s := newSecured(t)
	s.run()
	s.grant("carl", "operator", "place=north")
	s.expect("carl", `POST /api/v1/tokens {"name":"a","role":"administrator"}`, 403)
	s.expect("carl", `POST /api/v1/tokens {"name":"a","days":367}`, 400)
	token := s.field("carl", `POST /api/v1/tokens {"name":"Grafana","select":"model=x"}`, "token")
	s.expect(token, getSession, 200, viewerRights, `"scope":["place=north model=x"]`, `"user":"carl"`)
	s.expect(token+"A", getSession, 401)
	s.expect(token, `POST /api/v1/tokens {"name":"successor"}`, 403)
	basic := &http.Request{Header: http.Header{}}
	basic.SetBasicAuth("token", token)
	status, body := s.call("", "GET /api/v1/query?query=1", "Authorization", basic.Header.Get("Authorization"))
	if status != 200 {
		t.Errorf("as a password: %d %s", status, body)
	}
	kept := fmt.Sprint(s.records(systopic.Documents, systopic.Changes))
	if strings.Contains(kept+s.expect("ana", "GET /api/v1/tokens", 200, "Grafana"), token[len(token)-20:]) {
		t.Error("the token is stored or shown again")
	}

	s.revoke("carl", "operator", "place=north")
	s.expect(token, getSession, 401)
	s.grant("carl", "viewer", "place=east")
	s.expect(token, getSession, 200, `"scope":["place=east model=x"]`)
	s.setUsers("ana bob")
	s.expect(token, getSession, 401, "no longer a user")
	s.stop() // otherwise the next line would take up to a minute to apply
	s.setUsers("ana bob carl=another")
	s.run()
	s.expect(token, getSession, 401)
}

func (s *secured) records(topics ...string) (values []string) {
	s.Helper()
	for _, topic := range topics {
		logs, err := topiclog.Describe(s.Context(), s.client, topic)
		s.must(err)
		end, _, err := logs[0].Offset(s.Context(), -1)
		s.must(err)
		s.must(logs[0].Scan(s.Context(), 0, end, func(r *kgo.Record) { values = append(values, string(r.Value)) }))
	}
	return values
}

func TestAuditTrail(t *testing.T) {
	s := newSecured(t)
	s.run()
	read := func(query string) (page audit.Page) {
		s.must(json.Unmarshal([]byte(s.expect("ana", "GET /api/v1/audit?"+query, 200)), &page))
		return page
	}
	s.grant("carl", "viewer", "place=north")
	for range 60 {
		s.expect("bob", `POST /api/v1/grants {"password":"a\"b hunter2"}`, 403)
	}
	s.expect("ana", `POST /api/v1/query?query=1`, 200)
	s.await("the entries", func() bool { return len(s.records(systopic.Changes)) == 61 })
	first := read("")
	rest := read(fmt.Sprint("before=", first.Before))
	if e := first.Entries[0]; len(first.Entries) != 50 || len(rest.Entries) != 11 || rest.Before != 0 ||
		e.Caller != "user:bob" || e.Status != 403 || e.Request != `{"password":"…"}` {
		t.Errorf("got %d and %d entries, the newest is %+v", len(first.Entries), len(rest.Entries), e)
	}
	if found := read("q=NORTH").Entries; len(found) != 1 || found[0].Author != "ana" || found[0].Path != "/api/v1/grants" {
		t.Errorf("found %+v", found)
	}
	s.expect("bob", "GET /api/v1/audit", 403)
}

func TestAuditTrailHasEachChangeOfAnImport(t *testing.T) {
	s := newSecured(t)
	s.run()
	for _, place := range []string{"north/Works", "south/Depot"} {
		sheet := []byte("device,place\n")
		for i := range 600 {
			sheet = fmt.Appendf(sheet, "pump-%03d,%s\n", i, place)
		}
		body, err := json.Marshal(map[string]any{"file": sheet})
		s.must(err)
		s.expect("ana", "POST /api/v1/inventory/import "+string(body), 200)
	}
	var page audit.Page
	s.await("the entries", func() bool {
		s.must(json.Unmarshal([]byte(s.expect("ana", "GET /api/v1/audit?q=pump-599", 200)), &page))
		return len(page.Entries) == 2
	})
	want := fmt.Sprintf("[pump-599 (%s) changed; place: north/Works -> south/Depot]",
		inventory.Address{Name: "pump-599"}.ID())
	if e := page.Entries[0]; fmt.Sprint(e.Changes) != want || e.Request != `{"file":"…"}` {
		t.Errorf("got %+v, want the changes %s", e, want)
	}
}

func TestWithoutALoginOnlyDirectLoopbackRequestsMayEdit(t *testing.T) {
	s := newSecured(t)
	s.config.Dashboard.Login = loginConfig{}
	s.run()
	s.expect("", getSession, 200, `"edit":"all"`)
	s.expect("", "POST /api/v1/grants "+grantBody("a", "viewer", ""), 403, "roles need a login")
	for _, header := range [][]string{
		{"X-Forwarded-For", "192.0.2.1"}, {"X-Real-IP", "192.0.2.1"}, {"Forwarded", "for=192.0.2.1"},
		{"Host", "192.0.2.2"}, {"Host", "bridge.local"}, {"Origin", "https://city.example.org"},
	} {
		if _, body := s.call("", getSession, header...); !strings.Contains(body, ownRights) {
			t.Errorf("%s: %s", header, body)
		}
	}
	nginx, err := net.Dial("tcp", s.dashboard.Addr().String())
	s.must(err)
	defer func() { _ = nginx.Close() }()
	_, err = fmt.Fprintf(nginx, "%s HTTP/1.0\r\nHost: %s\r\n\r\n", getSession, nginx.RemoteAddr())
	s.must(err)
	if body, _ := bufio.NewReader(nginx).ReadString(0); !strings.Contains(body, ownRights) {
		t.Errorf("HTTP/1.0: %s", body)
	}

	s.stop()
	s.config.Dashboard.Hosts = []string{"city.example.org"}
	s.run()
	s.expect("", getSession, 200, ownRights)
}

func TestLoginSettings(t *testing.T) {
	sso := access.OIDC{Issuer: "https://id.example.org", URL: "https://city.example.org/sluice", ClientID: "a"}
	plain, ana := sso, []string{"ana"}
	plain.Issuer = "http://id.example.org"
	for want, c := range map[string]loginConfig{
		"<nil>":                      {OIDC: sso, Administrators: ana},
		"administrators: is require": {OIDC: sso},
		"administrators: requires":   {Administrators: ana},
		"administrators[0]":          {Users: "a", Administrators: []string{"group:"}},
		"must be an https URL":       {OIDC: plain, Administrators: ana},
		"clientId: is required":      {OIDC: access.OIDC{Issuer: sso.Issuer}, Administrators: ana},
	} {
		if err := c.validate(false); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
