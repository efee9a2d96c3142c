package gateway_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/fleet"
	artifactcmd "sluice/cmd/internal/cli/artifact"
	"sluice/cmd/internal/cli/gateways"
	"sluice/cmd/internal/gateway"
	"sluice/core/artifact"
	"sluice/core/devicemsg"
	"sluice/core/porttest"
	"sluice/edge/device"
)

var swupdate = flag.Bool("swupdate", false, "install an image with the program swupdate")

// publisher signs and installs artifacts with the command line.
type publisher struct {
	*commandCore
	dir, key, public string
}

func newPublisher(t *testing.T) *publisher {
	p := &publisher{commandCore: newCommandCore(t), dir: t.TempDir()}
	var cancel func()
	p.ctx, cancel = context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	p.key = filepath.Join(p.dir, "key")
	p.public = strings.TrimSpace(p.cli("key", p.key))
	return p
}

// cli runs a subcommand of `sluice artifact`, or `sluice gateways update`.
func (p *publisher) cli(args ...string) string {
	p.t.Helper()
	c, out := artifactcmd.Command(), &bytes.Buffer{}
	if args[0] == "update" {
		c = gateways.Command()
	}
	if args[0] != "key" {
		args = append(args, "-b", p.broker)
	}
	c.PersistentFlags().String("output", "text", "")
	c.SetArgs(args)
	c.SetOut(out)
	p.must(c.ExecuteContext(p.ctx))
	return out.String()
}

func (p *publisher) file(name string, content []byte) string {
	name = filepath.Join(p.dir, name)
	p.must(os.WriteFile(name, content, 0o700))
	return name
}

func (p *publisher) run(program string, args ...string) {
	p.t.Helper()
	if out, err := exec.CommandContext(p.ctx, program, args...).CombinedOutput(); err != nil {
		p.t.Fatalf("%s: %v\n%s", program, err, out)
	}
}

// until polls, because files and other processes do not push their state.
func (p *publisher) until(what string, done func() bool) {
	p.t.Helper()
	for tick := time.Tick(50 * time.Millisecond); !done(); <-tick {
		if p.ctx.Err() != nil {
			p.t.Fatalf("waited in vain for %s", what)
		}
	}
}

func get(url string) string {
	resp, err := http.Get(url)
	if err != nil {
		return ""
	}
	defer func() { _ = resp.Body.Close() }()
	text, _ := io.ReadAll(resp.Body)
	return string(text)
}

func (p *publisher) startWithFirmware(config gateway.Config, listen string) *commandGateway {
	config.Updates.FirmwareKeys, config.Updates.Listen = []string{p.public}, listen
	return p.start(config)
}

// fragileLink cuts each connection in the middle of its third chunk.
type fragileLink struct {
	cuts      atomic.Int64
	downloads atomic.Int64 // open connections that have carried a chunk
}

func (*fragileLink) Listen(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }

func (l *fragileLink) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return &fragileConn{Conn: conn, link: l}, nil
}

type fragileConn struct {
	net.Conn
	link     *fragileLink
	read     int
	download atomic.Bool
}

func (c *fragileConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.read += n; c.read > artifact.ChunkBytes*5/2 {
		c.link.cuts.Add(1)
		return 0, syscall.ECONNRESET
	}
	if n > 0 && c.read > artifact.ChunkBytes && !c.download.Swap(true) {
		c.link.downloads.Add(1)
	}
	return n, err
}

func (c *fragileConn) Close() error {
	if c.download.Swap(false) {
		c.link.downloads.Add(-1)
	}
	return c.Conn.Close()
}

func TestHawkbitClientsAuthenticate(t *testing.T) {
	p := newPublisher(t)
	config, address := p.config(), porttest.Address(t)
	users := fmt.Appendf(nil, "users: [{name: box, password: %q}]", device.HashChosen("secret"))
	config.Users = p.file("users.yaml", users)
	p.startWithFirmware(config, address)
	for _, c := range []struct {
		id, header string
		want       int
	}{{"box", "TargetToken secret", 200}, {"box", "TargetToken wrong", 401}, {"box", "", 401},
		{"other", "TargetToken secret", 401}} {
		req, err := http.NewRequestWithContext(p.ctx, "GET", "http://"+address+"/DEFAULT/controller/v1/"+c.id, nil)
		p.must(err)
		req.Header.Set("Authorization", c.header)
		resp, err := http.DefaultClient.Do(req)
		p.must(err)
		if p.must(resp.Body.Close()); resp.StatusCode != c.want {
			t.Errorf("%s with %q gets %d, want %d", c.id, c.header, resp.StatusCode, c.want)
		}
	}
}

func TestFirmwareReachesATasmotaDevice(t *testing.T) {
	p := newPublisher(t)
	image := make([]byte, 400_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(image)
	p.cli("upload", "other@1", p.file("other.bin", image[1:]), "--sign", p.key)
	p.cli("upload", "tasmota@14.1.0", p.file("tasmota.bin", image), "--sign", p.key)
	config, link := p.config(), &fragileLink{}
	config.UseNetwork(link)
	g := p.startWithFirmware(config, "127.0.0.1:0")
	d := g.connect("plug", nil)
	d.wait(d.Subscribe("cmnd/plug/#", 0, nil))
	g.awaitDevice("plug", devicemsg.Online)
	p.cli("install", "plug", "tasmota@14.1.0", "--firmware-profile", "tasmota", "--id", "i")
	select {
	case m := <-d.messages:
		if got := get(string(regexp.MustCompile(`http://[^;]+`).Find(m.Payload()))); got != string(image) {
			t.Fatalf("%s led to %d bytes", m.Payload(), len(got))
		}
	case <-p.ctx.Done():
		t.Fatal("the device received nothing")
	}
	d.wait(d.Publish("tele/plug/INFO1", 0, false, `{"Info1":{"Version":"14.1.0(release-tasmota)"}}`))
	g.await("i", devicemsg.Succeeded, "14.1.0")
	g.awaitMetric(fmt.Sprint("sluice_update_downloaded_bytes_total ", len(image)))
	if link.cuts.Load() == 0 || link.downloads.Load() != 0 {
		t.Errorf("%d downloads were cut, and %d are still connected", link.cuts.Load(), link.downloads.Load())
	}
	p.cli("delete", "other@1")
	p.cli("install", "plug", "other@1", "--id", "deleted")
	g.await("deleted", devicemsg.Refused, "")
	if list := p.cli("list"); strings.Contains(list, "other@1") || !strings.Contains(list, "tasmota@14.1.0") {
		t.Errorf("the list is\n%s", list)
	}
}

// uploadScript stores a shell script as a program, which the command line would reject.
func (p *publisher) uploadScript(version, script string) {
	text, err := os.ReadFile(p.key)
	p.must(err)
	key, err := fleet.ParsePrivate(text)
	p.must(err)
	_, err = artifact.Upload(p.ctx, p.kafka, artifact.Manifest{
		Name: "edge", Version: version, Kind: artifact.Program, Hardware: runtime.GOOS + "/" + runtime.GOARCH, File: "edge",
		Size: int64(len(script)), SHA256: fmt.Sprintf("%x", sha256.Sum256([]byte(script))),
	}.Signed(key), strings.NewReader(script))
	p.must(err)
}

// sendReadings posts numbered readings until the result is called, which returns the acknowledged ones.
func sendReadings(t *testing.T, url string) (stop func() map[string]bool) {
	ctx, cancel := context.WithCancel(t.Context())
	acknowledged := map[string]bool{}
	var sending sync.WaitGroup
	sending.Go(func() {
		for i, tick := 0, time.Tick(20*time.Millisecond); ctx.Err() == nil; <-tick {
			i++
			if resp, err := http.Post(url, "text/plain", strings.NewReader(fmt.Sprint(i))); err == nil {
				if _ = resp.Body.Close(); resp.StatusCode/100 == 2 {
					acknowledged[fmt.Sprint(i)] = true
				}
			}
		}
	})
	return func() map[string]bool { cancel(); sending.Wait(); return acknowledged }
}

func TestSelfUpdateOfRealProcesses(t *testing.T) {
	p := newPublisher(t)
	const packagedVersion = "1.0.0+selfupdate"
	packaged := filepath.Join(p.dir, "packaged")
	p.run("go", "build", "-ldflags", "-s -w -X main.version="+packagedVersion, "-o", packaged, "sluice/cmd/sluice-edge")
	binary, err := os.ReadFile(packaged)
	p.must(err)
	version := func(major string) string { return major + packagedVersion[1:] }
	release := func(major string) string {
		return p.file("edge-"+major, bytes.ReplaceAll(binary, []byte(packagedVersion), []byte(version(major))))
	}
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	p.must(err)
	defer func() { _ = silent.Close() }()
	address := porttest.Address(t)
	config := p.file("edge.yaml", fmt.Appendf(nil, `{name: gw, dataDir: %s/data, uplink: {core: [%q]},
http: {listen: %q}, mqtt: {listen: "127.0.0.1:0", webSocket: {listen: ""}}, commands: {enabled: true},
updates: {programKeys: [%q], minUptime: 1s, confirmWithin: 15s}}`, p.dir, p.broker, address, p.public))
	runs := func(major string) {
		p.until("version "+major, func() bool {
			metrics := get("http://" + address + "/metrics")
			return strings.Contains(metrics, version(major)) && strings.Contains(metrics, "sluice_command_held 0")
		})
	}
	boot := func() *exec.Cmd {
		launcher := exec.Command(packaged, "-c", config)
		launcher.Stderr = t.Output()
		p.must(launcher.Start())
		t.Cleanup(func() { _, _ = launcher.Process.Kill(), launcher.Wait() })
		return launcher
	}
	launcher := boot()
	runs("1")
	stopReadings := sendReadings(t, "http://"+address+"/v1/ingest/counter")

	p.cli("upload", "edge@"+version("2"), release("2"), "--program", "--sign", p.key)
	p.cli("update", "gw", "edge@"+version("2"), "--id", "2")
	p.await("2", devicemsg.Succeeded, version("2"))
	for _, c := range [][3]string{
		{"3", "not a program", "exec format error"},
		{"4", "#!/bin/sh\nexec timeout -s KILL 0.9 " + release("4") + ` "$@"`, "the new program failed"},
		{"5", "#!/bin/sh\nexec " + release("5") + ` "$@" --core ` + silent.Addr().String(), "did not forward"},
	} {
		p.uploadScript(version(c[0]), c[1])
		p.cli("update", "gw", "edge@"+version(c[0]), "--id", c[0])
		if s := p.await(c[0], devicemsg.Failed, ""); !strings.Contains(s.Reason, c[2]) {
			t.Errorf("version %s: %s, want %s", c[0], s.Reason, c[2])
		}
		runs("2")
	}
	p.must(launcher.Process.Kill())
	_ = launcher.Wait() // also for the child, which has its standard error
	launcher = boot()
	runs("2")

	missing, seen := stopReadings(), map[string]bool{}
	t.Logf("%d readings were acknowledged", len(missing))
	consumer, err := kgo.NewClient(kgo.SeedBrokers(p.broker), kgo.ConsumeTopics("mqtt"))
	p.must(err)
	defer consumer.Close()
	for first := true; first || len(missing) > 0; first = false {
		p.must(p.ctx.Err())
		for _, r := range consumer.PollFetches(p.ctx).Records() {
			if delete(missing, string(r.Value)); seen[string(r.Value)] {
				t.Errorf("reading %s arrived twice", r.Value)
			}
			seen[string(r.Value)] = true
		}
	}
	p.must(launcher.Process.Signal(syscall.SIGTERM))
	p.must(launcher.Wait())
}

// swu returns a signed image that makes SWUpdate write a file.
func (p *publisher) swu(path string, content []byte) (image []byte, certificate string) {
	description := fmt.Appendf(nil, `software = { version = "2"; hardware-compatibility = ["1"];
files: ({ filename = "content"; path = %q; sha256 = "%x"; }); }`, path, sha256.Sum256(content))
	key, certificate, signed := p.file("swu.key", nil), p.file("swu.crt", nil), p.file("swu.sig", nil)
	p.run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=test", "-keyout", key,
		"-out", certificate, "-addext", "extendedKeyUsage=emailProtection", "-addext", "keyUsage=digitalSignature")
	p.run("openssl", "cms", "-sign", "-in", p.file("sw-description", description), "-out", signed, "-signer", certificate,
		"-inkey", key, "-outform", "DER", "-nosmimecap", "-binary")
	signature, err := os.ReadFile(signed)
	p.must(err)
	pad := func() { image = append(image, make([]byte, -len(image)&3)...) }
	for i, data := range [][]byte{description, signature, content, nil} { // a cpio archive with checksums
		name, sum := []string{"sw-description", "sw-description.sig", "content", "TRAILER!!!"}[i], 0
		for _, b := range data {
			sum += int(b)
		}
		image = fmt.Appendf(image, "070702%08x%08x%016x%08x%08x%08x%032x%08x%08x%s\x00",
			i, 0o100644, 0, 1, 0, len(data), 0, len(name)+1, sum, name)
		pad()
		image = append(image, data...)
		pad()
	}
	return image, certificate
}

func TestSWUpdateInstallsAnImage(t *testing.T) {
	if !*swupdate {
		t.Skip("run `make swupdate`")
	}
	p := newPublisher(t)
	installed, content := filepath.Join(p.dir, "installed"), bytes.Repeat([]byte("root file system"), 40_000)
	image, certificate := p.swu(installed, content)
	p.cli("upload", "os@2", p.file("os.swu", image), "--sign", p.key)
	address := porttest.Address(t)
	g := p.startWithFirmware(p.config(), address)
	start := func(options string) (stop func()) {
		c := exec.Command("swupdate", "-v", "-H", "board:1", "-k", certificate,
			"-u", "-t DEFAULT -i box -u http://"+address+options)
		c.Env, c.Stdout, c.Stderr = append(os.Environ(), "TMPDIR="+t.TempDir()+"/"), t.Output(), t.Output()
		c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
		p.must(c.Start())
		stop = sync.OnceFunc(func() { _, _ = syscall.Kill(-c.Process.Pid, syscall.SIGKILL), c.Wait() })
		t.Cleanup(stop)
		return stop
	}
	p.cli("install", "box", "os@2", "--firmware-profile", "hawkbit", "--gateway", "gw", "--id", "i")
	p.until("the download", func() bool { return strings.Contains(get(g.http+"/status"), `"verified"`) })
	stop := start("")
	p.until("the installation", func() bool { got, _ := os.ReadFile(installed); return bytes.Equal(got, content) })
	g.await("i", devicemsg.Delivered, "")
	g.awaitDevice("box", devicemsg.Online)
	stop()
	start(" -c 2") // as after a reboot into the new image
	g.await("i", devicemsg.Succeeded, "2")
}
