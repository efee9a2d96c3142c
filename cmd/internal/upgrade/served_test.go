//go:build upgrade

package upgrade

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/porttest"
)

// What a release serves, this one serves on the same data: routes, fields of /status and of the commands' JSON, metrics, versions of Kafka's requests.
func TestServed(t *testing.T) {
	eachRelease(t, func(t *testing.T, old release) {
		b := &box{t: t, core: newNode(t, 1), want: map[string][]string{}, states: map[string]string{}}
		b.gateway = newGateway(t, b.core.kafka)
		page := porttest.Address(t)
		b.start(old)
		b.create()
		bridge := b.bridge(old, page)
		b.write("first")
		was := b.settledOffer(old, page)
		bridge.stop()
		b.gateway.stop()
		b.core.stop()
		t.Logf("%d things are served", len(was))
		if len(was) < 300 {
			t.Errorf("the old release serves %d things", len(was))
		}

		now := current(t)
		b.start(now)
		b.bridge(now, page)
		b.write("second")
		// Quota metrics appear with their first use, and the old release has created topics.
		if _, err := kadm.NewClient(b.client()).CreateTopic(b.deadline(), 1, 1, nil, "second"); err != nil {
			t.Fatal(err)
		}
		wait(t, "what was served is served", func() error {
			is := b.offer(now, page)
			var gone []string
			for _, what := range slices.Sorted(maps.Keys(was)) {
				if got, ok := is[what]; !ok || got != was[what] && got != unset && was[what] != unset {
					gone = append(gone, fmt.Sprintf("%s: is %q, was %q", what, got, was[what]))
				}
			}
			if len(gone) > 0 {
				return fmt.Errorf("%d differ:\n%s", len(gone), strings.Join(gone, "\n"))
			}
			return nil
		})
	})
}

func (b *box) bridge(r release, page string) *process {
	b.t.Helper()
	return launch(b.t, "sluice bridge serves", b.t.TempDir(), r.program("sluice"), "bridge", "--core", b.core.kafka, "--page", page)
}

// lastError matches the fields that remain after any passing error.
var lastError = regexp.MustCompile(`(?i) status .*\.last_?error$`)

// unset is the kind of a JSON value that is null.
const unset = "null"

// settledOffer is the offer without the fields that appear only while the bridge starts or has a fault.
func (b *box) settledOffer(r release, page string) (offer map[string]string) {
	b.t.Helper()
	wait(b.t, "the bridge has started", func() error {
		offer = b.offer(r, page)
		for _, field := range []string{"page status .alerts.starting", "page status .faults"} {
			if offer[field] != "" {
				return fmt.Errorf("%s is set", field)
			}
		}
		return nil
	})
	maps.DeleteFunc(offer, func(what, _ string) bool { return lastError.MatchString(what) })
	return offer
}

// offer is what the running processes serve, each with its kind.
func (b *box) offer(r release, page string) map[string]string {
	b.t.Helper()
	offer := map[string]string{}
	for name, addr := range map[string]string{"core": b.core.http, "gateway": b.gateway.http, "page": page} {
		for _, path := range []string{"/metrics", "/healthz", "/status"} {
			body, kind := b.ask(http.MethodGet, addr, path, "")
			offer[name+" "+path] = kind
			switch path {
			case "/metrics":
				for metric, labels := range metricsIn(string(body)) {
					offer[name+" metric "+metric] = labels
				}
			case "/status":
				fields(offer, name+" status ", body)
			}
		}
	}
	for _, path := range []string{"/", "/app.js", "/style.css", "/icon.svg"} {
		_, offer["page "+path] = b.ask(http.MethodGet, page, path, "")
	}
	for _, path := range []string{"/api/v1/session", "/api/v1/devices", "/api/v1/map"} {
		if body, kind := b.ask(http.MethodGet, page, path, ""); !strings.HasPrefix(kind, "404") { // f0376a8 has no API
			offer["page "+path] = kind
			fields(offer, "page "+path+" ", body)
		}
	}
	for path, body := range map[string]string{"/v1/ingest/a/b": "1", "/v1/ingest/nothing": ""} {
		answer, kind := b.ask(http.MethodPost, b.gateway.http, path, body)
		offer["gateway "+path] = kind
		fields(offer, "gateway "+path+" ", answer)
	}
	b.commandOutputs(offer, r)
	versions, err := kmsg.NewPtrApiVersionsRequest().RequestWith(b.deadline(), b.client())
	if err != nil {
		b.t.Fatal(err)
	}
	for _, key := range versions.ApiKeys {
		for v := key.MinVersion; v <= key.MaxVersion; v++ {
			offer[fmt.Sprintf("kafka %s v%d", kmsg.NameForKey(key.ApiKey), v)] = "served"
		}
	}
	return offer
}

// commandOutputs has the fields that scripts read.
func (b *box) commandOutputs(offer map[string]string, r release) {
	b.t.Helper()
	for _, line := range []string{"topic list -b K", "topic describe gzip states -b K", "group list -b K", "group describe readers -b K", "cluster status --http H",
		"consume states --from earliest -n 1 -b K", "version"} {
		args := strings.Fields(strings.NewReplacer("K", b.core.kafka, "H", b.core.http).Replace(line))
		out, err := command(r.program("sluice"), append(args, "-o", "json")...)
		if err != nil {
			b.t.Fatal(err)
		}
		fields(offer, "sluice "+line+" ", []byte(out))
	}
}

func (b *box) ask(method, addr, path, body string) (answer []byte, kind string) {
	b.t.Helper()
	r, err := http.NewRequestWithContext(b.deadline(), method, "http://"+addr+path, strings.NewReader(body))
	if err != nil {
		b.t.Fatal(err)
	}
	if method == http.MethodPost {
		r.Header.Set("Content-Type", "text/plain")
	}
	resp, err := web.Do(r)
	if err != nil {
		b.t.Fatal(err)
	}
	defer resp.Body.Close()
	var text bytes.Buffer
	if _, err := text.ReadFrom(resp.Body); err != nil {
		b.t.Fatal(err)
	}
	return text.Bytes(), strconv.Itoa(resp.StatusCode) + " " + resp.Header.Get("Content-Type")
}

// fields puts the kind of each value in a JSON text into offer. Elements of lists, and of maps by number, count as one.
func fields(offer map[string]string, prefix string, text []byte) {
	var tree any
	if json.Unmarshal(text, &tree) != nil {
		offer[prefix] = "no JSON"
		return
	}
	var visit func(path string, v any)
	visit = func(path string, v any) {
		switch v := v.(type) {
		case map[string]any:
			offer[path] = "object"
			for k, v := range v {
				if number.MatchString(k) {
					k = "N"
				}
				visit(path+"."+k, v)
			}
		case []any:
			offer[path] = "list"
			for _, v := range v {
				visit(path+"[]", v)
			}
		case nil:
			if offer[path] == "" {
				offer[path] = unset
			}
		default:
			offer[path] = fmt.Sprintf("%T", v)
		}
	}
	visit(prefix, tree)
}

var (
	number = regexp.MustCompile(`^\d+$`)
	metric = regexp.MustCompile(`(?m)^(\w+)(?:\{([^}]*)\})? `)
	label  = regexp.MustCompile(`(\w+)="`)
)

// metricsIn has the labels of each metric. Histograms may change their buckets.
func metricsIn(text string) map[string]string {
	out := map[string]string{}
	for _, m := range metric.FindAllStringSubmatch(text, -1) {
		var labels []string
		for _, l := range label.FindAllStringSubmatch(m[2], -1) {
			if l[1] != "vmrange" && l[1] != "le" {
				labels = append(labels, l[1])
			}
		}
		slices.Sort(labels)
		out[m[1]] = strings.Join(labels, " ")
	}
	return out
}
