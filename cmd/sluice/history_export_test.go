package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// startHistory returns the URL of a bridge whose history has one temperature.
func startHistory(t *testing.T) string {
	core := startCore(t, t.TempDir())
	ok(t, "", "topic", "create", "mqtt")
	ok(t, `{"temperature": 21.5}`+"\n", "produce", "mqtt", "--key", "boiler")
	bridge := start(t, "bridge", "--core", core.address("kafka"), "--page", "127.0.0.1:0", "--data", t.TempDir())
	url := "http://" + bridge.address("page")
	awaitBody(t, url+"/api/v1/query?query=temperature", `"21.5"`)
	return url
}

func TestHistoryExport(t *testing.T) {
	url, file := startHistory(t), filepath.Join(t.TempDir(), "readings.PARQUET")
	if out := ok(t, "", "history", "export", "--bridge", url); !has(",boiler,", ",temperature,", ",21.5,")(out) {
		t.Errorf("the export is %q", out)
	}
	ok(t, "", "history", "export", "--bridge", url, "--resolution", "day", "--file", file)
	if data, err := os.ReadFile(file); !strings.HasPrefix(string(data), "PAR1") {
		t.Errorf("the file is no Parquet file: %v", err)
	}
	r := sluice(t, "", "history", "export", "--bridge", url, "--measure", "temp")
	if r.code != 1 || !strings.Contains(r.err, `has no "temp"`) {
		t.Errorf("with a wrong measure: %+v", r)
	}
}

func TestBrokenExportKeepsTheFile(t *testing.T) {
	bridge := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, strings.Repeat("a row\n", 10_000))
		panic(http.ErrAbortHandler)
	}))
	defer bridge.Close()
	file := write(t, "last month")
	r := sluice(t, "", "history", "export", "--bridge", bridge.URL, "--file", file)
	if data, _ := os.ReadFile(file); r.code != 1 || !strings.Contains(r.err, "broke off") || string(data) != "last month" {
		t.Errorf("the file has %d bytes after %+v", len(data), r)
	}
}

func TestPromtoolQueriesTheHistory(t *testing.T) {
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip("needs promtool, from the package prometheus")
	}
	url := startHistory(t)
	for want, args := range map[string][]string{
		"=> 43 @":            {"instant", url, "2 * temperature"},
		`device="boiler"`:    {"series", "--match", "temperature", url},
		"boiler\n":           {"labels", url, "device"},
		"temperature:hour:m": {"range", url, "temperature:hour:mean"},
	} {
		out, err := exec.Command("promtool", append([]string{"query"}, args...)...).CombinedOutput()
		if err != nil || !strings.Contains(string(out), want) {
			t.Errorf("promtool query %q: %v: %s", args, err, out)
		}
	}
}
