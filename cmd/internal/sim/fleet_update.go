package sim

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path"
	"runtime"
	"strings"
	"syscall"
	"time"

	paho "github.com/eclipse/paho.mqtt.golang"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/topics"
	"sluice/core/artifact"
	"sluice/core/devicemsg"
	"sluice/core/systopic"
	"sluice/core/vfs"
)

// All programs are the real gateway. The version selects what is wrong with one.
const (
	packagedVersion, earlierVersion, goodVersion = "1", "2", "3"
	noStartVersion, crashVersion, offlineVersion = "4", "5", "6"
)

const (
	// firmwareBytes has enough chunks to distinguish a download that resumes from one that starts over.
	firmwareBytes = 4*artifact.ChunkBytes + 10_000
	programBytes  = 10_000
	// chunksPerCut is what a cut may repeat: the chunk that it loses, and the last one in the file, which may be torn.
	chunksPerCut = 2
	minUptime    = 2 * time.Second
	firmwarePort = 8081
)

// artifacts are the files that the operator has signed and uploaded.
type artifacts struct {
	key       ed25519.PrivateKey
	manifests map[string]artifact.Manifest // by hash
	// Each run chooses when the crashing program crashes, and whether a gateway runs an earlier update.
	crashAfter time.Duration
	updated    bool
}

func newArtifacts(w *world) artifacts {
	_, key, err := ed25519.GenerateKey(rand.Reader)
	check(err)
	return artifacts{key, map[string]artifact.Manifest{}, w.scaled(time.Millisecond, minUptime*9/10), w.chance(0.3)}
}

func hashOf(content []byte) string { return fmt.Sprintf("%x", sha256.Sum256(content)) }

// upload stores an artifact, unless the run already has it.
func (s *sweep) upload(ctx context.Context, kind, version string, size int) (artifact.Manifest, error) {
	for _, m := range s.store.manifests {
		if m.Version == version {
			return m, nil
		}
	}
	content := make([]byte, size)
	must(rand.Read(content))
	m := artifact.Manifest{
		Name: kind, Version: version, Kind: kind, Hardware: runtime.GOOS + "/" + runtime.GOARCH, File: "image",
		Size: int64(size), SHA256: hashOf(content),
	}.Signed(s.store.key)
	s.store.manifests[m.SHA256] = m
	if err := errors.Join(topics.Ensure(ctx, s.operator.kafka, systopic.Artifacts),
		topics.Ensure(ctx, s.operator.kafka, systopic.ArtifactChunks)); err != nil {
		return m, err
	}
	return artifact.Upload(ctx, s.sender, m, bytes.NewReader(content))
}

// exec replaces the start of a child process.
func (h *remote) exec(ctx context.Context, file string) error {
	h.executed++
	m, ok := h.s.store.manifests[hashOf(h.read(strings.TrimPrefix(file, h.dir)))]
	if !ok {
		h.w.failf("unverified program", "%s starts %s, whose content was never signed", h.name, file)
	}
	if h.version = ""; !ok || m.Version == noStartVersion {
		return syscall.ENOEXEC
	}
	h.w.logf("%s starts version %s", h.name, m.Version)
	var result error
	var exited <-chan struct{}
	h.child, exited = h.spawn(func() { result = h.launch(ctx, h.w.logger(h.machine), m.Version, path.Base(file)) })
	defer h.endChild()
	var crashed <-chan time.Time
	if m.Version == crashVersion {
		crashed = time.After(h.s.store.crashAfter)
	}
	select {
	case <-exited:
		return result
	case <-crashed:
		return errors.New("signal: segmentation fault")
	}
}

// installing is what a download and an update have in common: a command that names an artifact.
type installing struct {
	h        *remote
	manifest artifact.Manifest
	state    *devicemsg.Progress
	chunks   int // written to the artifact's file
}

// dialling is true for all connections, because the uplink's are a part of a program's trial.
func (*installing) dialling() bool { return true }

// commission starts a gateway that accepts the operator's artifacts.
func (i *installing) commission(ctx context.Context) error {
	h, c := i.h, &i.h.base
	key := base64.StdEncoding.EncodeToString(must(x509.MarshalPKIXPublicKey(h.s.store.key.Public())))
	c.Updates.ProgramKeys, c.Updates.FirmwareKeys = []string{key}, []string{key}
	c.Updates.Listen, c.Updates.MinUptime = address(h.host, firmwarePort), minUptime
	c.Commands.Enabled, c.Commands.Poll = true, 5*time.Second
	if err := topics.Ensure(ctx, h.s.operator.kafka, systopic.CommandsOf(h.name)); err != nil {
		return err
	}
	return h.commission(ctx, h.name)
}

// install sends a command, and waits for its final state.
func (i *installing) install(ctx context.Context, m artifact.Manifest, device, profile string) error {
	h := i.h
	c := devicemsg.Command{
		ID: h.name + "-" + m.Version, Device: device, Install: &devicemsg.Install{Artifact: m.Ref(), Profile: profile},
	}
	i.state, i.chunks = new(devicemsg.Progress), 0
	h.s.states[c.ID] = i.state
	h.onWrite = func(op vfs.Op, file string) {
		if op == vfs.OpWrite && path.Base(file) == m.SHA256 {
			i.chunks++
		}
	}
	record := &kgo.Record{Topic: systopic.CommandsOf(h.name), Value: must(c.Encode())}
	if err := h.s.sender.ProduceSync(ctx, record).FirstErr(); err != nil {
		return err
	}
	if err := until(ctx, "the end of the command", func() bool { return i.state.Final }); err != nil {
		return fmt.Errorf("%w, which is %+v", err, i.state.Status)
	}
	return nil
}

// The phases of an installation begin with these.
const (
	commandPhase = iota
	downloadPhase
	downloadedPhase
)

func (i *installing) downloadPhase() int {
	switch info, err := i.h.disk.mem.Stat(i.h.path("data/update/" + i.manifest.SHA256)); {
	case err != nil:
		return commandPhase
	case info.Size() < i.manifest.Size:
		return downloadPhase
	}
	return downloadedPhase
}

func (i *installing) verifyCommand(want devicemsg.State, cuts int) error {
	if i.state.State != want {
		return fmt.Errorf("the command has ended as %+v, want %s", i.state.Status, want)
	}
	if chunks := int(i.manifest.Size-1)/artifact.ChunkBytes + 1; i.chunks < chunks || i.chunks > chunks+cuts*chunksPerCut {
		return fmt.Errorf("the download has not resumed: it took %d chunks for a file of %d", i.chunks, chunks)
	}
	return nil
}

// download installs firmware on the device, which fetches it from the gateway.
type download struct {
	installing
	http      *http.Client
	id, url   string // of the command that the device has not responded to
	installed bool
}

func newDownload(h *remote) procedure {
	d := &download{installing: installing{h: h}, http: h.w.httpClient("device")}
	h.onCommand, h.work = d.receive, d.work
	return d
}

func (*download) phases() []string { return []string{"command", "download", "delivery", "report"} }

func (d *download) phase() int {
	if d.installed {
		return downloadedPhase + 1
	}
	return d.downloadPhase()
}

func (d *download) prepare(ctx context.Context) (err error) {
	if d.manifest, err = d.h.s.upload(ctx, artifact.Firmware, "1", firmwareBytes); err != nil {
		return err
	}
	return d.commission(ctx)
}

func (d *download) run(ctx context.Context) error {
	return d.install(ctx, d.manifest, "device", devicemsg.ProfileStandard)
}

func (d *download) receive(_ paho.Client, m paho.Message) {
	var command struct{ Install struct{ URL string } }
	check(json.Unmarshal(m.Payload(), &command))
	d.id, d.url = path.Base(m.Topic()), command.Install.URL
}

// work fetches the firmware and then responds. It is called again until both have succeeded.
func (d *download) work(device paho.Client) {
	if d.id != "" && !d.installed {
		d.installed = d.fetch()
	}
	if d.id != "" && d.installed && succeeds(device.Publish("$sluice/responses/"+d.id, 1, false, "done")) {
		d.id = ""
	}
}

func (d *download) fetch() bool {
	resp, err := d.http.Get(d.url)
	if err != nil {
		return false
	}
	defer func() { _ = resp.Body.Close() }()
	content, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return false
	}
	if hashOf(content) != d.manifest.SHA256 {
		d.h.w.failf("unverified firmware", "%s serves content that was never signed", d.h.name)
	}
	return true
}

func (d *download) verify(_ context.Context, cuts int) error {
	if !d.installed {
		return fmt.Errorf("the device has no firmware, and the command is %+v", d.state.Status)
	}
	return d.verifyCommand(devicemsg.Succeeded, cuts)
}

// update sends the gateway a new program. It must end up with that one if it is good, and else with the previous one.
type update struct {
	installing
	version, previous string
}

func updateTo(version string) func(*remote) procedure {
	return func(h *remote) procedure { return &update{installing: installing{h: h}, version: version} }
}

func (*update) phases() []string {
	return []string{"command", "download", "staging", "trial", "report"}
}

func (u *update) phase() int {
	switch {
	case u.h.executed == 0:
		return u.downloadPhase()
	case bytes.Contains(u.h.read("data/update/programs.state"), []byte(`"trial":`)):
		return downloadedPhase + 1
	}
	return downloadedPhase + 2
}

func (u *update) prepare(ctx context.Context) (err error) {
	h := u.h
	if u.version == offlineVersion {
		h.base.Updates.ConfirmWithin = 4 * minUptime
	}
	if u.manifest, err = h.s.upload(ctx, artifact.Program, u.version, programBytes); err == nil {
		err = u.commission(ctx)
	}
	if err == nil && h.s.store.updated {
		var m artifact.Manifest
		if m, err = h.s.upload(ctx, artifact.Program, earlierVersion, programBytes); err == nil {
			err = u.install(ctx, m, devicemsg.GatewayDevice, devicemsg.ProfileGateway)
		}
	}
	u.previous, h.executed = h.version, 0
	return err
}

func (u *update) run(ctx context.Context) error {
	return u.install(ctx, u.manifest, devicemsg.GatewayDevice, devicemsg.ProfileGateway)
}

func (u *update) verify(ctx context.Context, cuts int) error {
	version, state := u.previous, devicemsg.Failed
	if u.version == goodVersion {
		version, state = u.version, devicemsg.Succeeded
	}
	if err := errors.Join(u.h.forwards(ctx), u.verifyCommand(state, cuts)); err != nil {
		return err
	}
	if u.h.version != version || u.phase() != len(u.phases())-1 {
		return fmt.Errorf("version %q runs in the phase %q, want %s after the trial",
			u.h.version, u.phases()[u.phase()], version)
	}
	return nil
}
