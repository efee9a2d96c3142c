package local

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"

	"sluice/bridge/client"
	"sluice/cmd/internal/conf"
	"sluice/cmd/internal/gateway"
	"sluice/core/enrol"
	"sluice/core/systopic"
	"sluice/core/vfs"
	"sluice/edge"
	"sluice/edge/device"
)

// joinFile is the configuration file that `join` creates or edits. Comments and other settings are kept.
type joinFile struct {
	fs            vfs.FS
	path, dataDir string // absolute
	text          []byte
	config        gateway.Config
	root          *yaml.Node // a mapping
	proxy         client.Proxy
	err           error // of an edit
}

func openJoinFile(o *joinOptions, path string) (f *joinFile, err error) {
	f = &joinFile{fs: o.fs, path: path, config: gateway.Default(), root: &yaml.Node{Kind: yaml.MappingNode}}
	if f.text, err = os.ReadFile(f.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var document yaml.Node
	if err := cmp.Or(conf.Parse(f.path, f.text, &f.config), yaml.Unmarshal(f.text, &document)); err != nil {
		return nil, err
	}
	if len(document.Content) > 0 && document.Content[0].Kind == yaml.MappingNode {
		f.root = document.Content[0]
		f.root.HeadComment = strings.TrimSpace(document.HeadComment + "\n" + f.root.HeadComment)
		f.root.FootComment = strings.TrimSpace(f.root.FootComment + "\n" + document.FootComment)
	}
	switch {
	case o.data != "":
		f.dataDir = o.data
	case f.text != nil:
		f.dataDir = f.config.DataDir
	case o.file == packagedConfig:
		f.dataDir = "/var/lib/sluice-edge"
	default:
		f.dataDir = filepath.Join(filepath.Dir(f.path), "data")
	}
	if f.dataDir, err = filepath.Abs(f.dataDir); err != nil {
		return nil, err
	}
	return f, f.useProxy(o.proxy)
}

// useProxy selects the proxy of the flags, or else that of the file.
func (f *joinFile) useProxy(p client.Proxy) (err error) {
	if f.proxy = f.config.Uplink.Proxy; p == (client.Proxy{}) {
		return nil
	}
	if err := p.Validate(); err != nil {
		return fmt.Errorf("--proxy: %w", err)
	}
	settings := map[string]string{"url": p.URL}
	if p.User != "" {
		if p.PasswordFile, err = filepath.Abs(p.PasswordFile); err != nil {
			return err
		}
		settings["user"], settings["passwordFile"] = p.User, p.PasswordFile
	}
	f.proxy = p
	f.set("uplink.proxy", settings)
	return nil
}

func (f *joinFile) tls() client.TLS {
	dir := filepath.Join(f.dataDir, edge.IdentityDir)
	file := filepath.Join(dir, "gateway.pem")
	return client.TLS{Cert: file, Key: file, CA: filepath.Join(dir, "ca.pem")}
}

// find returns the value of a setting, which it adds if necessary.
func (f *joinFile) find(setting string) *yaml.Node {
	at := f.root
	for name := range strings.SplitSeq(setting, ".") {
		if at.Kind != yaml.MappingNode {
			*at = yaml.Node{Kind: yaml.MappingNode}
		}
		i := 0
		for i < len(at.Content) && at.Content[i].Value != name {
			i += 2
		}
		if i == len(at.Content) {
			at.Content = append(at.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: name}, new(yaml.Node))
		}
		at = at.Content[i+1]
	}
	return at
}

func (f *joinFile) set(setting string, value any) {
	f.err = errors.Join(f.err, f.find(setting).Encode(value))
}

// suggest sets a setting that the file does not have.
func (f *joinFile) suggest(setting string, value any) {
	if f.find(setting).IsZero() {
		f.set(setting, value)
	}
}

// write stores the settings of a gateway that has joined.
func (f *joinFile) write(r enrol.Response) (joinResult, error) {
	result, tls := joinResult{Name: r.Name, Config: f.path}, f.tls()
	if err := f.fs.MkdirAll(filepath.Dir(f.path)); err != nil {
		return result, err
	}
	f.set("name", r.Name)
	f.set("dataDir", f.dataDir)
	f.set("uplink.core", r.Brokers)
	f.set("uplink.tls", map[string]string{"cert": tls.Cert, "key": tls.Key, "ca": tls.CA})
	f.set("uplink.renew", true)
	if f.config.Uplink.SASL.Mechanism != "" { // the listener has none
		f.set("uplink.sasl", map[string]string{})
	}
	f.suggest("uplink.deadLetter", systopic.DeadLetterOf(r.Name))
	if c := &f.config; !hasStarted(f.dataDir) && c.Users == "" && c.AllowAnonymous == nil && c.MQTT.TLS.Cert == "" {
		result.DevicePassword = f.serveDevices(r.RemoteKey)
	}
	f.enable(r.Features)
	return result, f.save()
}

// firmwarePort is where devices download firmware from a gateway whose token has enabled that.
const firmwarePort = "8081"

// enable adds what the token asks for. The file's own settings take precedence.
func (f *joinFile) enable(features enrol.Features) {
	if features.Commands || len(features.FirmwareKeys)+len(features.ProgramKeys) > 0 {
		f.suggest("commands.enabled", true)
	}
	if len(features.ProgramKeys) > 0 {
		f.suggest("updates.programKeys", features.ProgramKeys)
	}
	if len(features.FirmwareKeys) > 0 && f.config.Updates.Listen == "" {
		f.set("updates.firmwareKeys", features.FirmwareKeys)
		f.set("updates.listen", net.JoinHostPort("0.0.0.0", firmwarePort))
		f.set("updates.url", "http://"+net.JoinHostPort(features.Host, firmwarePort))
	}
}

// save writes the file if it is valid.
func (f *joinFile) save() error {
	var text bytes.Buffer
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	check := gateway.Default()
	if err := cmp.Or(f.err, encoder.Encode(f.root), encoder.Close()); err != nil {
		return err
	}
	if err := conf.Parse(f.path, text.Bytes(), &check); err != nil {
		return err
	}
	if bytes.Equal(text.Bytes(), f.text) { // the previous command may have ended before its sync
		return f.fs.SyncDir(filepath.Dir(f.path))
	}
	old, err := os.Stat(f.path)
	if err != nil {
		return vfs.WriteFile(f.fs, f.path, text.Bytes())
	}
	return f.writeWithMode(f.path, text.Bytes(), old.Mode().Perm()|0o040)
}

// serveDevices gives a new gateway the settings that `sluice init --gateways` does. It returns the file with the
// password of the user "device", or "" if there is a users file already.
func (f *joinFile) serveDevices(remoteKey string) (passwordFile string) {
	users := filepath.Join(filepath.Dir(f.path), "users.yaml")
	f.set("users", users)
	f.set("mqtt.tls.cert", f.tls().Cert)
	f.set("mqtt.tls.key", f.tls().Key)
	f.suggest("mqtt.tls.listen", "0.0.0.0:8883")
	f.suggest("mqtt.listen", "127.0.0.1:1883")
	f.suggest("mqtt.webSocket.listen", "")
	f.suggest("http.listen", "127.0.0.1:8080")
	f.suggest("http.tlsListen", "0.0.0.0:8443")
	f.suggest("devices.topic", systopic.Devices)
	if remoteKey != "" {
		f.suggest("remote.publicKey", remoteKey)
	}
	if _, err := os.Stat(users); err == nil {
		return ""
	}
	password, hash := device.NewPassword()
	passwordFile = filepath.Join(filepath.Dir(f.path), "device.password")
	err := f.writeWithMode(passwordFile, []byte(password+"\n"), 0o600)
	if err == nil { // last, so that its existence implies that of the password
		err = vfs.WriteFile(f.fs, users, fmt.Appendf(nil, "users:\n  - {name: device, password: %q}\n", hash))
	}
	f.err = errors.Join(f.err, err)
	return passwordFile
}

func (f *joinFile) writeWithMode(name string, text []byte, mode os.FileMode) error {
	if err := vfs.WriteFile(f.fs, name, text); err != nil {
		return err
	}
	_ = os.Chmod(name, mode) // some file systems, such as FAT, have no modes
	return nil
}
