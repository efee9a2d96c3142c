//go:build e2e

package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Somebody finds a group's lag, a message by its key and a topic's retention in the console, each within three clicks, on a phone, a laptop and a wall screen.
func TestConsole(t *testing.T) {
	node := launch(t, "sluice core", nil, filepath.Join(root(t), "bin", "sluice"), "core", "--data", t.TempDir(), "--kafka", port(9092), "--node", port(9093), "--http", port(9644))
	fillForConsole(t)
	for _, l := range []struct{ language, retention, well string }{
		{"en", "7 days", "Healthy"}, {"fr", "7 jours", "Opérationnel"},
	} {
		for _, size := range [][2]int64{{390, 844}, {1280, 800}, {1920, 1080}} {
			name := fmt.Sprintf("console-%s-%d", l.language, size[0])
			t.Run(name, func(t *testing.T) {
				ctx := browser(t, l.language)
				open := func() {
					if err := chromedp.Do(ctx, chromedp.EmulateViewport(size[0], size[1]), chromedp.Navigate("about:blank")); err != nil {
						t.Fatal(err)
					}
					openConsole(t, ctx)
				}
				open()
				until(t, ctx, "the retention of a topic, without a click", fmt.Sprintf("document.querySelector('#main').innerText.replace(/\\u00a0/g, ' ').includes(%q)", l.retention))
				until(t, ctx, "how the cluster is", fmt.Sprintf("document.querySelector('#health').textContent === %q && document.querySelector('#troubles').hidden", l.well))
				until(t, ctx, "a page that fits", "document.documentElement.scrollWidth <= innerWidth")
				snapshot(t, ctx, name+"-topics")
				click(t, ctx, `#main a[href="#/topics/readings"]`)
				until(t, ctx, "its consumers", `document.querySelector('#main a[href="#/groups/billing"]') !== null`)
				click(t, ctx, `.tabs a[href="#/topics/readings/messages"]`)
				until(t, ctx, "a field for the key that has the focus", "document.activeElement.name === 'key'")
				if err := chromedp.Do(ctx, chromedp.KeyEvent("pump-7"+kb.Enter)); err != nil {
					t.Fatal(err)
				}
				until(t, ctx, "the message", `[...document.querySelectorAll('#main td')].some((e) => e.textContent.includes('"level":7')) && !document.body.innerText.includes('"level":8')`)
				until(t, ctx, "a page that fits", "document.documentElement.scrollWidth <= innerWidth")
				snapshot(t, ctx, name+"-message")
				open()
				click(t, ctx, `#views a[href="#/groups"]`)
				until(t, ctx, "the lag", `[...document.querySelectorAll('#main tr')].some((e) => e.textContent.includes('billing') && e.querySelector('td.number').textContent === '40')`)
				snapshot(t, ctx, name+"-groups")
				click(t, ctx, `#views a[href="#/nodes"]`)
				until(t, ctx, "the disk of a node", "document.querySelector('#main meter') !== null")
				until(t, ctx, "a page that fits", "document.documentElement.scrollWidth <= innerWidth")
				snapshot(t, ctx, name+"-nodes")
			})
		}
	}
	t.Run("changes", changeInConsole)
	t.Run("times", typeTimeInConsole)
	t.Run("errors", failInConsole)
	t.Run("transactions", markTransactionsInConsole)
	t.Run("warnings", warnInConsole) // last, because the console requires a login afterwards
	node.stop(syscall.SIGTERM)
}

// openConsole waits until the console is there. It loads itself again when the machine's network changes meanwhile.
func openConsole(t *testing.T, ctx context.Context) {
	t.Helper()
	if err := chromedp.Do(ctx, chromedp.Navigate("http://"+port(9644)+"/")); err != nil {
		t.Fatal(err)
	}
	wait(t, "the console", func() error {
		there, err := chromedp.Run(ctx, chromedp.Evaluate[bool]("document.querySelector('#main .card') !== null"))
		if err == nil && !there {
			err = errors.New("it is not there")
		}
		return err
	})
}

// changeInConsole creates a topic, changes its retention and deletes it, with the dialogs of the console.
func changeInConsole(t *testing.T) {
	ctx := browser(t, "en")
	openConsole(t, ctx)
	press := func(text string) {
		t.Helper()
		button := fmt.Sprintf(`[...document.querySelectorAll('dialog[open] button, body:not(:has(dialog[open])) #main button')].find((e) => e.textContent === %q)`, text)
		until(t, ctx, text, fmt.Sprintf("(() => { const b = %s; b?.click(); return b !== undefined; })()", button))
	}
	enter := func(keys string) {
		t.Helper()
		if err := chromedp.Do(ctx, chromedp.KeyEvent(keys+kb.Enter)); err != nil {
			t.Fatal(err)
		}
	}
	press("Create topic")
	enter("made.here")
	until(t, ctx, "the new topic", `location.hash === '#/topics/made.here' && document.querySelector('#main h2')?.textContent === 'made.here'`)
	click(t, ctx, `.tabs a[href="#/topics/made.here/settings"]`)
	until(t, ctx, "its settings", `(() => { const row = [...document.querySelectorAll('#main tr')].find((e) => e.querySelector('strong')?.textContent === 'retention.ms');
		row?.querySelector('button').click(); return document.querySelector('dialog[open]') !== null; })()`)
	until(t, ctx, "an empty field", `(() => { document.querySelector('dialog input[name=value]').value = ''; document.querySelector('dialog input[name=value]').focus(); return true; })()`)
	enter("7200000")
	until(t, ctx, "the new retention", `!document.querySelector('dialog[open]') && document.querySelector('#main').innerText.includes('2 h')`)
	click(t, ctx, `.tabs a[href="#/topics/made.here"]`)
	press("Delete")
	press("Confirm")
	until(t, ctx, "the list without it", `location.hash === '#/topics' && document.querySelector('#main a[href="#/topics/readings"]') !== null && !document.querySelector('#main').innerText.includes('made.here')`)
}

// typeTimeInConsole looks for messages since a time, which is meant as the clock of who looks has it.
func typeTimeInConsole(t *testing.T) {
	ctx := browser(t, "en")
	openConsole(t, ctx)
	click(t, ctx, `#main a[href="#/topics/readings/messages"]`)
	until(t, ctx, "the field for the beginning", `(() => { const from = document.querySelector('#main input[name=from]'); if (!from) return false; from.value = '2026-01-31 14:00'; from.form.requestSubmit(); return true; })()`)
	until(t, ctx, "an address that means the same everywhere", `location.hash.includes(encodeURIComponent(new Date(2026, 0, 31, 14).toISOString()))`)
	until(t, ctx, "the time as it was typed", `document.querySelector('#main input[name=from]')?.value === '2026-01-31 14:00:00'`)
}

// failInConsole opens a topic that does not exist, in French: what it means is said in French, with Kafka's name of the error for who looks it up.
func failInConsole(t *testing.T) {
	ctx := browser(t, "fr")
	openConsole(t, ctx)
	until(t, ctx, "the address of no topic", "(() => { location.hash = '#/topics/none'; return true; })()")
	until(t, ctx, "the error", `(() => { const text = document.querySelector('#main .problem')?.innerText || ''; return text.includes('Ce topic ou cette partition n’existe pas.') && text.includes('UNKNOWN_TOPIC_OR_PARTITION'); })()`)
}

// markTransactionsInConsole checks that exactly the aborted and the uncommitted record are marked.
func markTransactionsInConsole(t *testing.T) {
	producer := newClient(t, kgo.SeedBrokers(port(9092)), kgo.TransactionalID("console"))
	if _, err := kadm.NewClient(producer).CreateTopic(t.Context(), 1, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	begin := func(key string) error {
		record := &kgo.Record{Topic: "orders", Key: []byte(key), Value: []byte(`{"amount":1}`)}
		return errors.Join(producer.BeginTransaction(), producer.ProduceSync(t.Context(), record).FirstErr())
	}
	if err := errors.Join(begin("a"), producer.EndTransaction(t.Context(), kgo.TryAbort),
		begin("b"), producer.EndTransaction(t.Context(), kgo.TryCommit), begin("c")); err != nil {
		t.Fatal(err)
	}
	ctx := browser(t, "en")
	openConsole(t, ctx)
	click(t, ctx, `#main a[href="#/topics/orders/messages"]`)
	until(t, ctx, "the marks in the list", `[...document.querySelectorAll('#main tbody tr')]
		.map((r) => r.querySelector('.name').textContent + ':' + (r.querySelector('.badge')?.innerText ?? ''))
		.sort().join() === 'a:Aborted,b:,c:Uncommitted'`)
	snapshot(t, ctx, "console-transactions")
	click(t, ctx, `#main a[href="#/topics/orders/messages/0/0"]`)
	until(t, ctx, "the explanation", `document.querySelector('#main').innerText.includes('an aborted transaction')`)
}

// warnInConsole checks that every view warns when any user can administer the cluster.
func warnInConsole(t *testing.T) {
	ctx := browser(t, "en")
	openConsole(t, ctx)
	until(t, ctx, "no warning on localhost without users", "document.querySelector('#warnings').hidden")
	user := kadm.UpsertSCRAM{User: "ana", Password: "ana-password", Mechanism: kadm.ScramSha512, Iterations: 4096}
	admin := kadm.NewClient(newClient(t, kgo.SeedBrokers(port(9092))))
	if done, err := admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{user}); err != nil || !done.Ok() {
		t.Fatal(err, done.Error())
	}
	// The browser remembers the credentials of this URL for the console's requests.
	if err := chromedp.Do(ctx, chromedp.Navigate("http://ana:ana-password@"+port(9644)+"/api/v1/me")); err != nil {
		t.Fatal(err)
	}
	openConsole(t, ctx)
	const warned = `(() => { const w = document.querySelector('#warnings');
		return w.checkVisibility() && w.innerText.includes('can administer the cluster'); })()`
	until(t, ctx, "the warning in the first view", warned)
	snapshot(t, ctx, "console-warning")
	click(t, ctx, `#views a[href="#/groups"]`)
	until(t, ctx, "the warning in another view",
		warned+` && document.querySelector('#main').innerText.includes('billing')`)
}

// Who is called at night sees on the first page which node is down and that nothing is lost, and later that all is well again.
func TestConsoleTellsOfADeadNode(t *testing.T) {
	c := startCluster(t, t.TempDir())
	ctx := browser(t, "en")
	openConsole(t, ctx)
	until(t, ctx, "a whole cluster", "document.querySelector('#health').textContent === 'Healthy'")
	c.kill("core-3")
	until(t, ctx, "the dead node", "document.querySelector('#troubles').innerText.includes('Unreachable: Node 3.') && "+
		"document.querySelector('#health').dataset.state === 'bad'")
	snapshot(t, ctx, "console-dead-node")
	click(t, ctx, "#troubles a")
	until(t, ctx, "the list of nodes", "location.hash === '#/nodes' && "+
		"[...document.querySelectorAll('#main td')].some((e) => e.textContent === 'down')")
	c.restart("core-3")
	until(t, ctx, "a whole cluster again",
		"document.querySelector('#health').textContent === 'Healthy' && document.querySelector('#troubles').hidden")
	c.stop(syscall.SIGTERM)
}

func TestConsoleShowsAFailingTierStore(t *testing.T) {
	dir := t.TempDir()
	store, config := filepath.Join(dir, "store"), filepath.Join(dir, "core.yaml")
	// The node cannot create its directory "clusters" where a file has that name.
	if err := errors.Join(os.Mkdir(store, 0o700), os.WriteFile(filepath.Join(store, "clusters"), nil, 0o600),
		os.WriteFile(config, []byte("tiering:\n  location: "+store+"\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	launch(t, "sluice core", nil, filepath.Join(root(t), "bin", "sluice"), "core", "-c", config, "--data", t.TempDir(),
		"--kafka", port(9092), "--node", port(9093), "--http", port(9644))
	ctx := browser(t, "en")
	openConsole(t, ctx)
	until(t, ctx, "the failing store",
		"document.querySelector('#troubles').innerText.includes('Tiered storage fails or is behind on: Node 1.')")
}

// click clicks as a person does, once the element is there.
func click(t *testing.T, ctx context.Context, selector string) {
	t.Helper()
	// One step, because the console may draw the element again at any time.
	until(t, ctx, selector, fmt.Sprintf(
		"((e) => Boolean(e?.checkVisibility()) && (e.focus(), e.click(), true))(document.querySelector(%q))", selector))
}

// fillForConsole makes a topic with a message for each of 100 pumps, and a group that has read 60 of them.
func fillForConsole(t *testing.T) {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(port(9092)), kgo.DefaultProduceTopic("readings"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	admin, week := kadm.NewClient(client), "604800000"
	if created, err := admin.CreateTopic(ctx, 1, 1, map[string]*string{"retention.ms": &week}, "readings"); err != nil || created.Err != nil {
		t.Fatal(err, created.Err)
	}
	for i := range 100 {
		r := &kgo.Record{Key: fmt.Append(nil, "pump-", i), Value: fmt.Appendf(nil, `{"level":%d,"note":"%s"}`, i, strings.Repeat("<b>", 3))}
		if err := client.ProduceSync(ctx, r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	offsets := kadm.Offsets{}
	offsets.AddOffset("readings", 0, 60, -1)
	if done, err := admin.CommitOffsets(ctx, "billing", offsets); err != nil || done.Error() != nil {
		t.Fatal(err, done.Error())
	}
}
