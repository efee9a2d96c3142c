package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice/core/admin"
)

func TestACLCommands(t *testing.T) {
	startCore(t, t.TempDir())
	for _, c := range []struct{ args, err string }{
		{"add alice --topic t", "specify --allow or --deny"}, {"add alice --allow fly --topic t", `--allow "fly": use read`},
		{"add alice --allow write --group g", "write does not apply"},
		{"add alice --deny read --topic t --from 10.0.0.0/8", `invalid host "10.0.0.0/8": use an IP address`},
		{"remove", "--all"}, {"remove alice --all", "--all"},
	} {
		if r := sluice(t, "", append([]string{"acl"}, strings.Fields(c.args)...)...); r.code != 2 || !strings.Contains(r.err, c.err) {
			t.Errorf("acl %s: %d %q", c.args, r.code, r.err)
		}
	}
	first := []string{"acl", "add", "alice", "--allow", "read,write", "--topic", "plant.*", "--group", "g"}
	if r := sluice(t, "", first...); r.code != 1 || !strings.Contains(r.err,
		"topic plant.* has no ACL and is open to all users") || !strings.Contains(r.err, "repeat the command with --close") {
		t.Errorf("the first ACL: %d %q", r.code, r.err)
	}
	want := "RESOURCE      USER   PERMISSION  OPERATION  FROM\ngroup g       alice  allow  read       *\ntopic plant.* " +
		" alice  allow  read       *\ntopic plant.*  alice  allow  write      *\n"
	if got := ok(t, "", append(first, "--close")...); strings.Join(strings.Fields(got), " ") != strings.Join(strings.Fields(want), " ") {
		t.Errorf("add printed %q", got)
	}
	ok(t, "", "acl", "add", "bob", "--allow", "read", "--topic", "plant.7") // the topic is closed already
	ok(t, "", "acl", "add", "*", "--deny", "all", "--topic", "plant.7", "--from", "10.0.0.7")
	prefixed := admin.ACLEntry{
		Principal: "User:alice", Host: "*", Permission: "allow", Operation: "read",
		Kind: "topic", Pattern: "prefixed", Name: "plant.",
	}
	if got := asJSON[[]admin.ACLEntry](t, "acl", "list", "--topic", "plant.7"); len(got) != 4 || got[0] != prefixed {
		t.Errorf("what holds for a topic is %+v", got)
	}
	if got := asJSON[[]admin.ACLEntry](t, "acl", "list", "bob"); len(got) != 1 {
		t.Errorf("bob has %+v", got)
	}
	if got := asJSON[[]admin.ACLEntry](t, "acl", "remove", "--topic", "plant.7"); len(got) != 2 {
		t.Errorf("removed are %+v", got)
	}
	if r := sluice(t, "", "acl", "remove", "bob"); r.code != 1 || !strings.Contains(r.err, "no ACL matches") {
		t.Errorf("removing what is not there: %d %q", r.code, r.err)
	}
	ok(t, "", "acl", "remove", "--all")
	if got := asJSON[[]admin.ACLEntry](t, "acl", "list"); len(got) != 0 {
		t.Errorf("left are %+v", got)
	}
}

// TestAuditFile: what the commands above do is in the file that the configuration names.
func TestAuditFile(t *testing.T) {
	dir := t.TempDir()
	file, config := filepath.Join(dir, "audit.jsonl"), filepath.Join(dir, "core.yaml")
	if err := os.WriteFile(config, []byte("audit: {file: "+file+"}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	core := startCore(t, dir, "-c", config)
	ok(t, "", "topic", "create", "a")
	secret := write(t, "correct horse")
	ok(t, "", "user", "add", "alice", "--password-file", secret)
	core.stop() // which writes what waits
	text, err := os.ReadFile(file)
	for _, want := range []string{
		`"action":"CreateTopics","operation":"CREATE","resourceType":"TOPIC","resource":"a","allowed":true`,
		`"action":"AlterUserSCRAMCredentials","operation":"ALTER","resourceType":"USER","resource":"alice","detail":"SCRAM-SHA-512 password set","allowed":true`,
	} {
		if err != nil || !strings.Contains(string(text), want) {
			t.Errorf("the audit log has %q, %v, and not %s", text, err, want)
		}
	}
}
