package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"sluice/core/wait"
)

// failsWith runs a command line that must exit with 1 and mention each of want.
func failsWith(t *testing.T, command string, want ...string) {
	t.Helper()
	if r := sluice(t, "", strings.Fields(command)...); r.code != 1 || !has(want...)(r.err) {
		t.Fatalf("sluice %s: exit code %d, %q; want 1 and %q", command, r.code, r.err, want)
	}
}

// succeeds runs a command line without input, and returns its output.
func succeeds(t *testing.T, command string) string {
	t.Helper()
	return ok(t, "", strings.Fields(command)...)
}

func numberLines(n int) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintln(&text, i)
	}
	return text.String()
}

func transactionalClient(t *testing.T, core *process, id string) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(core.address("kafka")), testDialer(), kgo.TransactionalID(id))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// copier copies the topic "in" to two topics of its name, one record per transaction, until ctx ends.
func copier(ctx context.Context, t *testing.T, address, name string, copied *atomic.Int64, options ...kgo.Opt) {
	s, err := kgo.NewGroupTransactSession(append(options, kgo.SeedBrokers(address), testDialer(),
		kgo.TransactionalID(name),
		kgo.ConsumerGroup(name), kgo.ConsumeTopics("in"), kgo.ProducerLinger(0))...)
	if err != nil {
		t.Error(err)
		return
	}
	defer s.Close()
	for ctx.Err() == nil {
		for r := range s.PollRecords(ctx, 1).RecordsAll() {
			err := errors.Join(s.Begin(), s.ProduceSync(t.Context(), &kgo.Record{Topic: name + ".a", Value: r.Value},
				&kgo.Record{Topic: name + ".b", Value: r.Value}).FirstErr())
			if _, end := s.End(t.Context(), kgo.TryCommit); err != nil || end != nil {
				t.Error(err, end)
				return
			}
			copied.Add(1)
		}
	}
}

// Producers of both transaction protocols commit without a break. Every backup restores to a state in which the
// outputs of each are exactly the input before its group's offset.
func TestBackupIsAConsistentCut(t *testing.T) { simulated(t, testBackupIsAConsistentCut) }

func testBackupIsAConsistentCut(t *testing.T) {
	const input = 20_000
	place, from := t.TempDir(), " -b "+startCore(t, t.TempDir()).address("kafka")
	succeeds(t, "topic create in old.a old.b new.a new.b -p 1")
	ok(t, numberLines(input), "produce", "in")
	ctx, stop := context.WithTimeout(t.Context(), 4*testTimeout)
	var copiers sync.WaitGroup
	defer copiers.Wait()
	defer stop()
	copied := map[string]*atomic.Int64{"old": {}, "new": {}}
	address := os.Getenv("SLUICE_BOOTSTRAP")
	copiers.Go(func() { copier(ctx, t, address, "old", copied["old"], kgo.MaxVersions(kversion.V3_7_0())) })
	copiers.Go(func() { copier(ctx, t, address, "new", copied["new"]) })
	var backups []string
	for range 3 {
		copied["old"].Store(0)
		copied["new"].Store(0)
		for min(copied["old"].Load(), copied["new"].Load()) < 5 {
			if !wait.Sleep(ctx, time.Millisecond) {
				t.Fatal("the copiers make no progress")
			}
		}
		succeeds(t, "backup --keep 1 "+place+from)
		backup := filepath.Join(t.TempDir(), "backup")
		copyDir(t, place, backup)
		backups = append(backups, backup)
	}
	stop() // during the restores, the copiers would only cost CPU time
	copiers.Wait()
	for _, backup := range backups {
		restored := startCore(t, t.TempDir())
		succeeds(t, "restore "+backup)
		for name := range copied {
			a, b := succeeds(t, "consume --from earliest -e "+name+".a"), succeeds(t, "consume --from earliest -e "+name+".b")
			next, err := strconv.Atoi(strings.TrimSpace(succeeds(t, "consume in -n 1 -g "+name)))
			if err != nil || next == 0 || a != numberLines(next) || b != a {
				t.Fatalf("group %s is at %d (%v), and its outputs have %d and %d records", name, next, err,
					strings.Count(a, "\n"), strings.Count(b, "\n"))
			}
		}
		restored.stop()
	}
}

// A transaction that commits behind an open one is in the backup entirely, and the open one is not.
func TestBackupWaitsForOpenTransactions(t *testing.T) {
	simulated(t, testBackupWaitsForOpenTransactions)
}

func testBackupWaitsForOpenTransactions(t *testing.T) {
	place, core := t.TempDir(), startCore(t, t.TempDir())
	succeeds(t, "topic create out ledger -p 1")
	open, other := transactionalClient(t, core, "open"), transactionalClient(t, core, "other")
	send := func(c *kgo.Client, value string) error {
		return errors.Join(c.BeginTransaction(), c.ProduceSync(t.Context(),
			&kgo.Record{Topic: "out", Value: []byte(value)}, &kgo.Record{Topic: "ledger", Value: []byte(value)}).FirstErr())
	}
	if err := errors.Join(send(open, "open"), send(other, "committed"),
		other.EndTransaction(t.Context(), kgo.TryCommit)); err != nil {
		t.Fatal(err)
	}
	failsWith(t, "backup --wait 200ms "+place, "has a transaction open in out, partition 0 since offset 0", "--wait")
	failsWith(t, "backup check "+place, "no complete backup")

	succeeds(t, "topic create first -p 1 -c cleanup.policy=compact") // its file shows that the cut was taken
	ok(t, "k:v\n", "produce", "first", "-K", ":")
	done := make(chan result, 1)
	go func() { done <- sluice(t, "", "backup", place) }()
	for len(done) == 0 {
		if files, _ := filepath.Glob(place + "/topics/first/*/*/*/*"); len(files) > 0 {
			break
		}
		wait.Sleep(t.Context(), time.Millisecond)
	}
	if err := open.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	if r := <-done; r.code != 0 {
		t.Fatal(r.err)
	}
	later := filepath.Join(t.TempDir(), "later")
	copyDir(t, place, later)
	succeeds(t, "backup "+later) // it reuses the files

	for place, want := range map[string]string{place: "committed\n", later: "open\ncommitted\n"} {
		startCore(t, t.TempDir())
		succeeds(t, "restore "+place)
		for _, topic := range []string{"out", "ledger"} {
			if got := succeeds(t, "consume --from earliest -e "+topic); got != want {
				t.Errorf("%s has %q, want %q", topic, got, want)
			}
		}
	}
}

// startWithLogin starts a core whose super user is admin, and returns the flags of that user.
func startWithLogin(t *testing.T, password string) (core *process, admin string) {
	t.Helper()
	core = startCore(t, t.TempDir(), "-c", write(t, "login: {protocol: SASL_PLAINTEXT}\n"+
		"firstUser: {name: admin, password: "+password+"}\nacl: {superUsers: [\"User:admin\"]}\n"))
	admin = " --sasl-user admin --sasl-password-file " + write(t, password)
	eventually(t, has("admin"), strings.Fields("user list"+admin)...)
	return core, admin
}

// What ACLs hide makes a backup fail, and failed backups never displace a good one.
func TestBackupNamesWhatIsHidden(t *testing.T) { simulated(t, testBackupNamesWhatIsHidden) }

func testBackupNamesWhatIsHidden(t *testing.T) {
	place, password := t.TempDir(), write(t, "secret")
	core, admin := startWithLogin(t, "old-password")
	for _, command := range []string{
		"user add backup --password-file " + password, "user add alice --password-file " + password,
		"acl add backup --allow alter,describe,describe-configs --cluster --close", "topic create open plant.temp -p 1",
		"group reset-offsets analysis1 -t open --to earliest",
	} {
		succeeds(t, command+admin)
	}
	ok(t, numberLines(10), strings.Fields("produce plant.temp"+admin)...)
	backup := "backup --keep 1 " + place + " --sasl-user backup --sasl-password-file " + password
	succeeds(t, backup)

	succeeds(t, "acl add alice --allow read --topic plant.* --group analysis* --close"+admin)
	for range 2 {
		failsWith(t, backup, "topic plant.temp: TOPIC_AUTHORIZATION_FAILED", "group analysis1: GROUP_AUTHORIZATION_FAILED")
	}
	if list := succeeds(t, "backup list "+place); strings.Count(list, " complete") != 1 ||
		strings.Count(list, "incomplete") != 2 {
		t.Errorf("the backups are:\n%s", list)
	}
	resp, err := http.Get("http://" + core.address("http") + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	metrics, err := io.ReadAll(resp.Body)
	err = errors.Join(err, resp.Body.Close())
	if err != nil || !strings.Contains(string(metrics), "\nsluice_group_backup_age_seconds ") {
		t.Errorf("the age of the backup is not reported: %v", err)
	}

	// An ordinary user learns no names, and can back up what it sees only by saying so.
	succeeds(t, "acl add admin --allow read --topic private --close"+admin)
	succeeds(t, "topic create private"+admin)
	ordinary := "backup " + t.TempDir() + " --sasl-user alice --sasl-password-file " + password
	if r := sluice(t, "", strings.Fields(ordinary)...); r.code != 1 || strings.Contains(r.err, "private") ||
		!strings.Contains(r.err, "the list of all topics and groups") {
		t.Errorf("an ordinary user's backup: %+v", r)
	}
	succeeds(t, ordinary+" --exclude hidden,settings,acls,quotas,users --exclude-topics plant.*")

	excluding := strings.Replace(backup, place, t.TempDir(), 1) + " --exclude-topics plant.*,private --exclude-groups ana*"
	if out := succeeds(t, excluding); !strings.Contains(out, "excludes topic plant.*, topic private, group ana*") {
		t.Errorf("the exclusions are not reported: %s", out)
	}

	_, admin = startWithLogin(t, "new-password")
	r := sluice(t, "", strings.Fields("restore "+place+admin)...)
	if r.code != 0 || !strings.Contains(r.err, "2 later backups are incomplete") ||
		!strings.HasPrefix(r.out, "replaced the password of user admin\nrestored 2 topics") {
		t.Fatalf("the restore: %+v", r)
	}
	got := succeeds(t, "consume plant.temp --from earliest -e --sasl-user alice --sasl-password-file "+password)
	if got != numberLines(10) {
		t.Errorf("plant.temp has %q", got)
	}
}

func TestBackupTouchesOnlyItsOwnFiles(t *testing.T) {
	place := t.TempDir()
	startCore(t, t.TempDir())
	succeeds(t, "topic create t -p 1")
	sum := "." + strings.Repeat("0", 32)
	foreign := []string{"accounting/2025.xlsx", "postgres.sql.gz", "states/Thumbs.db", "states/.DS_Store", "photo" + sum,
		"states/notes" + sum, "topics/t/1-2" + sum, "chunks/bread" + sum}
	for _, name := range foreign {
		file := filepath.Join(place, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	failsWith(t, "backup check --remove-damaged "+place, "no complete backup")
	failsWith(t, "backup check "+filepath.Join(place, "unmounted"), "no complete backup")
	for range 2 {
		ok(t, "x\n", "produce", "t")
		succeeds(t, "backup --keep 1 "+place)
	}
	// The state, the records, and the access list with its two checks.
	if out := succeeds(t, "backup check --remove-damaged "+place); !strings.HasPrefix(out, "checked 5 files") {
		t.Errorf("check printed %q", out)
	}
	succeeds(t, "restore --skip-existing "+place)
	if lost := slices.DeleteFunc(foreign, func(name string) bool {
		_, err := os.Stat(filepath.Join(place, name))
		return err == nil
	}); len(lost) > 0 {
		t.Errorf("deleted: %v", lost)
	}
}

// A core that is put back from a disk snapshot repeats its offsets and its leader epochs.
func TestBackupOfACoreThatWentBack(t *testing.T) { simulated(t, testBackupOfACoreThatWentBack) }

func testBackupOfACoreThatWentBack(t *testing.T) {
	place, data, snapshot := t.TempDir(), t.TempDir(), filepath.Join(t.TempDir(), "snapshot")
	core := startCore(t, data)
	succeeds(t, "topic create t -p 1")
	core.stop()
	copyDir(t, data, snapshot)
	for _, step := range [][2]string{{data, "lost\n"}, {snapshot, "a\nb\n"}} {
		core = startCore(t, step[0])
		ok(t, step[1], "produce", "t")
		succeeds(t, "backup "+place)
		core.stop()
	}
	startCore(t, t.TempDir())
	succeeds(t, "restore "+place)
	if got := succeeds(t, "consume t --from earliest -e"); got != "a\nb\n" {
		t.Errorf("the topic has %q", got)
	}
}
