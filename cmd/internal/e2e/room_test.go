//go:build e2e

package e2e

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	cdpbrowser "github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/input"
	cdplog "github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	paho "github.com/eclipse/paho.mqtt.golang"
	"github.com/twmb/franz-go/pkg/kgo"
)

const axeVersion = "4.14.1"

// roomJobs are the everyday jobs of a control room. They share one site, so each uses zones of its own.
var roomJobs = map[string]func(*room){}

// job registers a job: var _ = job("name a device", func(r *room) { ... }).
func job(name string, do func(*room)) bool {
	roomJobs[name] = do
	return true
}

// room is a user at the dashboard of a site, who finds controls by their labels and uses only the keyboard.
type room struct {
	*site
	log *browserLog
}

// The jobs are two tests, so that two processes can share them.
func TestDashboardJobsAToM(t *testing.T) { runJobs(t, func(name string) bool { return name < "n" }) }
func TestDashboardJobsNToZ(t *testing.T) { runJobs(t, func(name string) bool { return name >= "n" }) }

// runJobs runs the selected jobs on a `sluice dev` without simulated devices.
func runJobs(t *testing.T, selected func(name string) bool) {
	s := &site{t: t, dir: t.TempDir()}
	startDev(t, s.dir, "--devices", "0")
	var err error
	if s.client, err = kgo.NewClient(kgo.SeedBrokers(port(9092)), kgo.AllowAutoTopicCreation()); err != nil {
		t.Fatal(err)
	}
	defer s.client.Close()
	s.ctx = lastingBrowser(t, "en", 10*patience)
	shared := enter(s)
	for _, name := range slices.Sorted(maps.Keys(roomJobs)) {
		if !selected(name) {
			continue
		}
		t.Run(name, func(t *testing.T) {
			own := *s
			own.t = t
			r := &room{&own, shared.log}
			r.do(chromedp.EmulateViewport(1366, 768), chromedp.Navigate("about:blank"))
			defer r.checkLog()
			roomJobs[name](r)
		})
	}
}

// roomScript defines the functions with which the tests find things on a page.
const roomScript = `
window.flat = (text) => (text || '').replace(/\s+/g, ' ').trim();
window.area = () => [...document.querySelectorAll('dialog[open]')].at(-1) || document.body;
window.control = (kinds, name, row) => [...area().querySelectorAll(kinds)].find((e) =>
	e.checkVisibility() && !e.disabled && e.ariaDisabled !== 'true' && e.tabIndex >= 0 &&
	[e.ariaLabel, e.labels?.[0]?.innerText, e.innerText].map(flat).includes(name) &&
	(!row || flat(e.closest('tr, li, article, section, fieldset')?.innerText).includes(row)));
window.focusOn = (e) => (e?.focus(), Boolean(e) && document.activeElement === e);
addEventListener('click', (e) => {
	const link = e.target.closest?.('a[href^="#"]:not([target])');
	window.leaving ||= Boolean(link) && !e.defaultPrevented && link.hash !== location.hash;
});
addEventListener('hashchange', () => setTimeout(() => setTimeout(() => { window.leaving = false; })));`

// enter prepares the browser of a site, for the pages that it loads from now on.
func enter(s *site) *room {
	s.t.Helper()
	r := &room{s, &browserLog{}}
	if err := chromedp.Listen(s.ctx, r.log.observe); err != nil {
		s.t.Fatal(err)
	}
	script := page.AddScriptToEvaluateOnNewDocumentParams{Source: roomScript + chartScript, RunImmediately: new(true)}
	if _, err := chromedp.Call(s.ctx, page.AddScriptToEvaluateOnNewDocument, script); err != nil {
		s.t.Fatal(err)
	}
	return r
}

// browserLog collects exceptions, errors on the console, and violations of the content security policy.
type browserLog struct {
	mu     sync.Mutex
	errors []string
}

func (l *browserLog) observe(event any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		if l.errors = append(l.errors, e.ExceptionDetails.Text); e.ExceptionDetails.Exception != nil {
			l.errors = append(l.errors, e.ExceptionDetails.Exception.Description)
		}
	case *runtime.EventConsoleAPICalled:
		if e.Type == "error" && len(e.Args) > 0 {
			l.errors = append(l.errors, string(e.Args[0].Value)+e.Args[0].Description)
		}
	case *cdplog.EventEntryAdded:
		if strings.Contains(e.Entry.Text, "Content Security Policy") {
			l.errors = append(l.errors, e.Entry.Text)
		}
	}
}

// checkLog fails the test if the browser has logged an error since the last call.
func (r *room) checkLog() {
	r.log.mu.Lock()
	defer r.log.mu.Unlock()
	if len(r.log.errors) > 0 {
		r.t.Errorf("the browser logged:\n%s", strings.Join(r.log.errors, "\n"))
	}
	r.log.errors = nil
}

// open goes to a view, such as "devices?q=pump".
func (r *room) open(view string) {
	r.t.Helper()
	r.do(chromedp.Navigate("about:blank"), chromedp.Navigate("http://"+port(8090)+"/#/"+view))
	r.until("document.querySelector('main h1, main form') !== null")
}

// sees waits until the page, or the dialog that is open, shows the texts.
func (r *room) sees(texts ...string) {
	r.t.Helper()
	for _, text := range texts {
		r.until(fmt.Sprintf("flat(area().innerText).includes(%q)", text))
	}
}

// seesNo waits until a text is gone.
func (r *room) seesNo(text string) {
	r.t.Helper()
	r.until(fmt.Sprintf("!flat(area().innerText).includes(%q)", text))
}

// press activates the first button, link or checkbox with exactly this label.
func (r *room) press(label string) {
	r.t.Helper()
	r.pressIn("", label)
}

// pressIn is press within the row, list item or card that contains a text.
func (r *room) pressIn(row, label string) {
	r.t.Helper()
	const kinds = "button, a[href], summary, [type=checkbox], [type=radio]"
	r.until(fmt.Sprintf("focusOn(control(%q, %q, %q))", kinds, label, row))
	if evaluate[bool](r, "document.activeElement.matches('input')") {
		r.keys(" ")
	} else {
		r.keys(kb.Enter)
	}
}

// submit presses a button of a dialog, and waits until that has closed.
func (r *room) submit(label string) {
	r.t.Helper()
	r.until("(window.submitted = area()) !== document.body")
	r.press(label)
	r.until("!submitted.open")
}

// fill replaces the text of a field, or chooses the option with this text. A date or time has the form of its value.
func (r *room) fill(label, text string) {
	r.t.Helper()
	r.until(fmt.Sprintf("focusOn(control('input, textarea, select', %q))", label))
	const picker = "select, [type^=date], [type=time], [type=month]" // which keys they take depends on the system
	if text == "" || evaluate[bool](r, fmt.Sprintf("document.activeElement.matches(%q)", picker)) {
		r.until(fmt.Sprintf(`((e, text) => {
			const value = e.options ? [...e.options].find((o) => flat(o.text) === text)?.value : text;
			if (value === undefined) return false;
			e.value = value;
			return ['input', 'change'].every((name) => e.dispatchEvent(new Event(name, {bubbles: true})));
		})(document.activeElement, %q)`, text))
		return
	}
	r.until("(document.activeElement.select(), true)")
	if _, err := chromedp.Call(r.ctx, input.InsertText, input.InsertTextParams{Text: text}); err != nil {
		r.t.Fatal(err)
	}
}

// keys types into the control that has the focus, for example kb.Enter. If that follows a link, it waits until the
// old view is gone, because the new one may have controls with the same labels.
func (r *room) keys(keys string) {
	r.t.Helper()
	r.do(chromedp.KeyEvent(keys))
	r.until("!window.leaving")
}

// upload chooses a file in the page's file field.
func (r *room) upload(name string, content []byte) {
	r.t.Helper()
	file := filepath.Join(r.t.TempDir(), name)
	if err := os.WriteFile(file, content, 0o600); err != nil {
		r.t.Fatal(err)
	}
	r.do(chromedp.SetUploadFiles("input[type=file]", []string{file}))
}

// download presses a control, and returns the name and the content of the file that the browser saves.
func (r *room) download(label string) (name, content string) {
	r.t.Helper()
	dir := r.t.TempDir()
	allow := cdpbrowser.SetDownloadBehaviorParams{Behavior: "allow", DownloadPath: dir}
	if _, err := chromedp.Call(r.ctx, cdpbrowser.SetDownloadBehavior, allow); err != nil {
		r.t.Fatal(err)
	}
	r.press(label)
	wait(r.t, "the download", func() error {
		files, err := os.ReadDir(dir)
		if len(files) != 1 || strings.HasSuffix(files[0].Name(), ".crdownload") || files[0].Name()[0] == '.' {
			return fmt.Errorf("%v (%w)", files, err)
		}
		data, err := os.ReadFile(filepath.Join(dir, files[0].Name()))
		name, content = files[0].Name(), string(data)
		return err
	})
	return name, content
}

// publish sends a message through the gateway, as a device with a client id does. Use produce for other times than now.
func (r *room) publish(client, topic, payload string) {
	r.t.Helper()
	c := paho.NewClient(paho.NewClientOptions().AddBroker("tcp://" + mqtt).SetClientID(client))
	if token := c.Connect(); !token.WaitTimeout(patience) || token.Error() != nil {
		r.t.Fatal("connect: ", token.Error())
	}
	defer c.Disconnect(100)
	if token := c.Publish(topic, 1, false, payload); !token.WaitTimeout(patience) || token.Error() != nil {
		r.t.Fatal("publish: ", token.Error())
	}
}

// evaluate returns the value of a JavaScript expression, or of its promise.
func evaluate[T any](r *room, expression string) T {
	r.t.Helper()
	value, err := chromedp.Run(r.ctx, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
	if err != nil {
		r.t.Fatalf("%.200s: %v", expression, err)
	}
	return value
}

// audit fails the test if axe-core finds a serious problem in what is shown, or if the page scrolls sideways. With
// SCREENSHOTS, it also saves a picture.
func (r *room) audit(picture string) {
	r.t.Helper()
	if !evaluate[bool](r, "Boolean(window.axe)") {
		evaluate[bool](r, axeSource(r.t)+"\n;true")
	}
	snapshot(r.t, r.ctx, picture)
	problems := evaluate[string](r, `axe.run({resultTypes: ['violations'], preload: false})
		.then(({violations}) => violations
		.filter((v) => v.impact === 'serious' || v.impact === 'critical')
		.map((v) => v.help + ': ' + v.nodes.slice(0, 3).map((n) => n.html + ' ' + n.failureSummary).join(', '))
		.concat(document.documentElement.scrollWidth > innerWidth ? ['the page scrolls sideways'] : []).join('\n'))`)
	if problems != "" {
		r.t.Errorf("accessibility of %s:\n%s", picture, problems)
	}
}

func axeSource(t *testing.T) string {
	t.Helper()
	dir := installFromNPM(t, "axe-core", axeVersion)
	source, err := os.ReadFile(filepath.Join(dir, "node_modules", "axe-core", "axe.min.js"))
	noError(t, err)
	return string(source)
}

// installFromNPM downloads a package once, into .data, and returns the directory that has its node_modules.
func installFromNPM(t *testing.T, name, version string) string {
	t.Helper()
	dir := filepath.Join(root(t), ".data", name+"-"+version)
	noError(t, os.MkdirAll(dir, 0o755))

	// Another process may be installing the same package.
	lock, err := os.Open(dir)
	noError(t, err)
	defer func() { noError(t, lock.Close()) }()
	noError(t, syscall.Flock(int(lock.Fd()), syscall.LOCK_EX))

	if _, err := os.Stat(filepath.Join(dir, "node_modules", name)); err != nil {
		install := exec.CommandContext(t.Context(), "npm", "install", "--no-audit", "--prefix", dir, name+"@"+version)
		if out, err := install.CombinedOutput(); err != nil {
			t.Fatalf("install %s, which needs Debian's package npm: %v\n%s", name, err, out)
		}
	}
	return dir
}
