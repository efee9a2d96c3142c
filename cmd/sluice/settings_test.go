package main

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice/cmd/internal/cli"
	"sluice/cmd/internal/conf"
)

func TestLeadingZerosAreDecimalInEveryFile(t *testing.T) {
	for text, want := range map[string]string{
		"rules: [{name: hot, topic: mqtt, above: 030}]":                                "above: 30\n",
		`modbus: [{url: "tcp://127.0.0.1:5020", units: [{name: m, id: 010, map: m}]}]`: "id: 10\n",
	} {
		if out := ok(t, "", "config", "print", write(t, text)); !strings.Contains(out, want) {
			t.Errorf("%s: printed %s", text, out)
		}
	}
	mappings := write(t, `mappings: [{match: {filter: "a/#"}, fields: {t: {offset: -040}}}]`)
	if out := ok(t, "", "readings", "test", "--mappings", mappings, "-t", "a/b", "-m", `{"t":0}`); !has(" -40")(out) {
		t.Errorf("printed %s", out)
	}
	fails(t, 2, "core --id 1.5", "must be a whole number")
}

func TestCheckWarnsOfDoubtfulValues(t *testing.T) {
	const rule = "rules:\n  - name: hot\n    topic: mqtt\n    above: 30\n    measures: "
	fails(t, 0, "config check "+write(t, rule+"temperature, humidity"), "line 5: rules[0].measures: is read as one")
	fails(t, 0, "config check "+write(t, rule+"[“temperature”]"), "line 5: rules[0].measures[0]: the typographic")
	fails(t, 0, "config check "+write(t, "mappings:\n  - match: {filter: a}\n    zone: “north”"),
		"line 3: mappings[0].zone")
}

func TestPasswordFileInUTF16IsRejected(t *testing.T) {
	file := write(t, "\xff\xfea\x00b\x00\r\x00\n\x00")
	fails(t, 1, "edge device add pump --data "+t.TempDir()+" --password-file "+file, "UTF-16: save the file as UTF-8")
	startCore(t, t.TempDir())
	fails(t, 1, "user add ada --password-file "+file, "UTF-16: save the file as UTF-8")
}

func TestCommandsFindTheInstalledNode(t *testing.T) {
	if conn, err := net.Dial("tcp", conf.DefaultBootstrap); err == nil {
		_ = conn.Close()
		t.Skip("a broker runs on the default address, which takes precedence")
	}
	t.Setenv("SLUICE_PROFILES", filepath.Join(t.TempDir(), "none"))
	data := t.TempDir()
	core := startCore(t, data)
	ok(t, "", "topic", "create", "local")
	t.Setenv("SLUICE_BOOTSTRAP", "")
	t.Setenv("SLUICE_HTTP", "")
	before := cli.PackagedDir
	cli.PackagedDir = t.TempDir()
	t.Cleanup(func() { cli.PackagedDir = before })
	file := filepath.Join(cli.PackagedDir, "core.yaml")
	text := "data: " + data + "\nkafka: " + core.address("kafka") + "\nhttp: " + core.address("http")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if out := ok(t, "", "topic", "list"); !strings.Contains(out, "local") {
		t.Errorf("topic list printed %s", out)
	}
	if out := ok(t, "", "cluster", "status"); !strings.Contains(out, core.address("kafka")) {
		t.Errorf("cluster status printed %s", out)
	}
	if r := sluice(t, "", "doctor", "--timeout", "1s"); !strings.Contains(r.err, "using "+file) || !has(data)(r.out) {
		t.Errorf("doctor printed %s%s", r.err, r.out)
	}
}

func TestInitSummarizesItsFiles(t *testing.T) {
	out := ok(t, "", "init", filepath.Join(t.TempDir(), "city"), "--nodes", "10.0.0.1,10.0.0.2,10.0.0.3")
	if strings.Count(out, "\n") > 20 || !strings.Contains(out, "node-3 (") {
		t.Errorf("printed %s", out)
	}
}

func TestProduceWithSchemaSkipsBlankLines(t *testing.T) {
	core := startCore(t, t.TempDir(), "--schema-registry", "127.0.0.1:0")
	t.Setenv("SLUICE_REGISTRY", "http://"+core.address("schema registry"))
	ok(t, "", "schema", "register", "counts-value", write(t, `{"type": "long"}`), "--type", "avro")
	ok(t, "1\n\n2\r\n\r\n", "produce", "counts", "--schema", "latest")
	if out := ok(t, "", "consume", "counts", "--from", "earliest", "-e"); len(strings.Fields(out)) != 2 {
		t.Errorf("consumed %q", out)
	}
}
