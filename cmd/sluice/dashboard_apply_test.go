package main

import (
	"strings"
	"testing"
)

// exportedSite is in the order of an export. Its rule and its report belong to a user with a role for the north.
const exportedSite = `channels:
  - name: Mail
    address: mail.example.org:587
    from: sluice@example.org
    kind: mail
    user: sluice
recipients:
  - name: Night shift
    channel: Mail
    select: place=north
    to:
      - night@example.org
reports:
  - id: weekly
    name: Weekly
    at: "07:00"
    every: week
    format: xlsx
    owner_id: user:carl
    timezone: Europe/Paris
    to:
      - Night shift
    view: north
roles:
  - subject: user:carl
    role: operator
    select: place=north
rules:
  - name: "no"
    above: 1e+06
    notify:
      - Night shift
    scope:
      - place=north
    topic: mqtt
views:
  - id: north
    name: North
    panels: []
    select: place=north
`

func TestDashboardApplyAndExport(t *testing.T) {
	core, admin := startWithLogin(t, "admin-password")
	listen, kafka := "127.0.0.1:"+freePort(t), core.address("kafka")
	succeeds(t, "topic create mqtt -p 1"+admin)
	succeeds(t, "user add carl --password-file "+write(t, "first")+admin)
	start(t, "bridge", "-c", write(t, "core: ["+kafka+"]\ndata: "+t.TempDir()+
		"\nsasl: {mechanism: SCRAM-SHA-512, user: admin, password: admin-password}"+
		"\ndashboard: {listen: "+listen+", login: {core: ["+kafka+"], administrators: [admin]}}\n"))
	login := []string{"--bridge", listen, "--user", "admin", "--password-file", write(t, "admin-password")}
	awaitBody(t, "http://admin:admin-password@"+listen+"/status", `"loaded": true`)
	expect := func(command string, code int, texts ...string) string {
		t.Helper()
		r := sluice(t, "", append(strings.Fields("dashboard "+command), login...)...)
		if r.code != code || !has(texts...)(r.out+r.err) {
			t.Fatalf("%s: %+v, want %d with %q", command, r, code, texts)
		}
		return r.out
	}
	apply := func(pairs ...string) string {
		return "apply " + write(t, strings.NewReplacer(pairs...).Replace(exportedSite))
	}
	withSecret := func(text string) string {
		return apply("    user: sluice\n", "    user: sluice\n    secret_file: "+write(t, text)+"\n")
	}
	const export = "export channels recipients reports roles rules views"

	empty := expect(export, 0)
	expect(withSecret("swordfish")+" --dry-run", 0, "dry run: 6 would change")
	expect(apply("above:", "abvoe:"), 1, "nothing was changed", `rules[0] "no"`, "abvoe")
	expect(apply("channel: Mail", "channel: Post"), 1, `no channel "Post"`)
	expect(apply("views:", "veiws:"), 1, `unknown kind "veiws"`)
	expect(apply("user: sluice", "secret: swordfish"), 1, "secret_file")
	if got := expect(export, 0); got != empty {
		t.Fatalf("a dry run or an invalid file has left\n%s", got)
	}

	expect(withSecret("swordfish"), 0, "6 changed")
	if got := expect(export, 0); got != exportedSite {
		t.Errorf("the export is\n%s", got)
	}
	expect(withSecret("swordfish"), 0, "0 changed, 6 unchanged")
	expect(apply("subject: user:carl", "subject: carl", "name: North", `name: " North"`)+" --prune", 0, "0 changed")
	expect(withSecret("tuna"), 0, "update", "secret", "1 changed")
	expect(apply("mail.example.org", "other.example.org"), 1, "enter it again")

	expect("apply "+write(t, "rules: []\nreports: []\nrecipients: []\n"), 0, "0 changed")
	expect("apply --prune "+write(t, "rules: []\nreports: []\nrecipients: []\n"), 0, "3 changed")
	if got := expect("list", 0, "Mail", "North", "user:carl"); strings.Contains(got, "Night shift") {
		t.Errorf("the list is\n%s", got)
	}
}
