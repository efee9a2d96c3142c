package edge

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/eclipse/paho.golang/paho"
	pahov3 "github.com/eclipse/paho.mqtt.golang"

	"sluice/core/vfs"
	"sluice/edge/device"
	"sluice/edge/mqtt"
)

// withDevices is a gateway that knows its devices, with all of its listeners.
func withDevices(t *testing.T) (Config, certificates) {
	c, certs, no := testConfig(t), newCertificates(t), false
	c.AllowAnonymous = &no
	c.MQTT.TLS.Listen, c.MQTT.TLS.Cert, c.MQTT.TLS.Key = "127.0.0.1:0", certs.cert, certs.key
	c.MQTT.WebSocket.TLSListen, c.HTTP.TLSListen = "127.0.0.1:0", "127.0.0.1:0"
	certs.client.Certificates = nil
	return c, certs
}

// addCertified gives devices certificates, as the command does.
func (g *gateway) addCertified(lifetime time.Duration, names ...string) map[string]tls.Certificate {
	g.t.Helper()
	certs := map[string]tls.Certificate{}
	if err := device.StoreIn(g.config.DataDir).Add(names, lifetime, func(d *device.Device, issue device.Issue) error {
		chain, key, err := issue(d)
		if err != nil {
			return err
		}
		certs[d.Name], err = tls.X509KeyPair(chain, key)
		return err
	}); err != nil {
		g.t.Fatal(err)
	}
	g.awaitDevices()
	return certs
}

func (g *gateway) addWithPassword(password string, change func(*device.Device), names ...string) {
	g.t.Helper()
	hash := device.HashChosen(password) // slow, so not while the database is locked
	if err := device.StoreIn(g.config.DataDir).Add(names, time.Hour, func(d *device.Device, _ device.Issue) error {
		d.Password = hash
		if change != nil {
			change(d)
		}
		return nil
	}); err != nil {
		g.t.Fatal(err)
	}
	g.awaitDevices()
}

// awaitDevices waits until the gateway has seen what a command has written.
func (g *gateway) awaitDevices() {
	g.t.Helper()
	list, err := device.StoreIn(g.config.DataDir).List()
	if err != nil {
		g.t.Fatal(err)
	}
	revoked := 0
	for _, d := range list {
		if d.Revoked {
			revoked++
		}
	}
	g.await(func() bool {
		status := g.devices.Status().(map[string]any)
		return status["known"] == len(list) && status["revoked"] == revoked
	})
}

func (g *gateway) revoke(names ...string) {
	g.t.Helper()
	if err := device.StoreIn(g.config.DataDir).Revoke(names, func(string) bool { return true }); err != nil {
		g.t.Fatal(err)
	}
}

// options are those of paho for one device. Nothing is tried again, so that the first answer counts.
func options(broker, id string, tls *tls.Config) *pahov3.ClientOptions {
	return pahov3.NewClientOptions().AddBroker(broker).SetClientID(id).SetTLSConfig(tls).SetAutoReconnect(false).SetConnectRetry(false).SetConnectTimeout(patience)
}

// connected returns the return code of the CONNACK.
func connected(t *testing.T, o *pahov3.ClientOptions) (pahov3.Client, byte, error) {
	t.Helper()
	c := pahov3.NewClient(o)
	token := c.Connect().(*pahov3.ConnectToken)
	if !token.WaitTimeout(patience) {
		t.Fatal("no answer to CONNECT")
	}
	t.Cleanup(func() { c.Disconnect(0) })
	return c, token.ReturnCode(), token.Error()
}

func with(client *tls.Config, c tls.Certificate) *tls.Config {
	client = client.Clone()
	client.Certificates = []tls.Certificate{c}
	return client
}

// A thousand devices are connected by certificates. One is revoked, and the others notice nothing.
func TestOneOfAThousandIsRevoked(t *testing.T) {
	c, certs := withDevices(t)
	g := startGateway(t, vfs.OS, c)
	names := make([]string, 1000)
	for i := range names {
		names[i] = fmt.Sprintf("pump-%03d", i)
	}
	keys := g.addCertified(time.Hour, names...)
	lost := make(chan string, len(names))
	clients := make([]pahov3.Client, len(names))
	var all sync.WaitGroup
	next := make(chan int)
	for range 8 {
		all.Go(func() {
			for i := range next {
				o := options("ssl://"+g.Addrs().TLS.String(), names[i], with(certs.client, keys[names[i]]))
				o.SetConnectionLostHandler(func(pahov3.Client, error) { lost <- names[i] })
				clients[i] = pahov3.NewClient(o)
				if token := clients[i].Connect(); !token.WaitTimeout(patience) || token.Error() != nil {
					t.Errorf("%s: %v", names[i], token.Error())
				}
			}
		})
	}
	for i := range names {
		next <- i
	}
	close(next)
	all.Wait()
	t.Cleanup(func() {
		for _, c := range clients {
			c.Disconnect(0)
		}
	})
	// A second is what the manual promises. A machine that stands still for longer does not do so three times.
	revoked := map[int]bool{}
	for took := time.Hour; took > time.Second; {
		i := 500 + len(revoked)
		if revoked[i] = true; len(revoked) > 3 {
			t.Fatal("none of three was off within a second")
		}
		begin := time.Now()
		g.revoke(names[i])
		select {
		case name := <-lost:
			took = time.Since(begin)
			t.Logf("%s is off after %v", name, took)
			if name != names[i] {
				t.Fatalf("%s was cut off", name)
			}
		case <-time.After(patience):
			t.Fatal("the revoked device is still connected")
		}
	}
	for i, c := range clients {
		if token := c.Publish("a", 1, false, names[i]); !revoked[i] && (!token.WaitTimeout(patience) || token.Error() != nil) {
			t.Errorf("%s: %v", names[i], token.Error())
		}
	}
	if len(lost) > 0 {
		t.Errorf("%s was cut off, too", <-lost)
	}
	if n := len(g.stored()); n != len(names)-len(revoked) {
		t.Errorf("%d messages are stored", n)
	}
	if _, code, _ := connected(t, options("ssl://"+g.Addrs().TLS.String(), "pump-500", with(certs.client, keys["pump-500"]))); code != 5 {
		t.Errorf("the revoked device comes back and gets code %d", code)
	}
}

// Passwords and certificates are taken on one port, over TLS and over WebSocket with TLS.
func TestCredentials(t *testing.T) {
	c, certs := withDevices(t)
	g := startGateway(t, vfs.OS, c)
	good := g.addCertified(time.Hour, "good", "gone")
	old := g.addCertified(-time.Hour, "old")
	g.addWithPassword("sesame", nil, "person", "left")
	g.revoke("gone", "left")
	g.awaitDevices()
	stranger, err := tls.LoadX509KeyPair(certs.cert, certs.key)
	if err != nil {
		t.Fatal(err)
	}
	for _, broker := range []string{"ssl://" + g.Addrs().TLS.String(), "wss://" + g.Addrs().SecureWebSocket.String() + "/mqtt"} {
		for _, c := range []struct {
			what, user, password string
			certificate          *tls.Certificate
			code                 byte
		}{
			{"right certificate", "", "", ptr(good["good"]), 0}, {"revoked certificate", "", "", ptr(good["gone"]), 5},
			{"expired certificate", "", "", ptr(old["old"]), 4},
			{"certificate of somebody else", "", "", &stranger, 4},
			{"certificate of another name", "person", "x", ptr(good["good"]), 4},
			{"right password", "person", "sesame", nil, 0}, {"wrong password", "person", "open", nil, 4}, {"revoked password", "left", "sesame", nil, 5},
			{"unknown name", "nobody", "sesame", nil, 4}, {"nothing", "", "", nil, 4},
		} {
			conf := certs.client
			if c.certificate != nil {
				conf = conf.Clone()
				conf.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return c.certificate, nil } // also one that the gateway does not ask for
			}
			_, code, err := connected(t, options(broker, c.what, conf).SetUsername(c.user).SetPassword(c.password))
			if code != c.code || code == 0 && err != nil {
				t.Errorf("%s, %s: code %d, %v", broker, c.what, code, err)
			}
		}
	}
	g.await(func() bool {
		return slices.ContainsFunc(g.rejected(), func(r string) bool { return strings.Contains(r, "expired") })
	})
}

func ptr[T any](v T) *T { return &v }

// MQTT 5 has codes of its own.
func TestCredentialsOfMQTT5(t *testing.T) {
	c, _ := withDevices(t)
	g := startGateway(t, vfs.OS, c)
	g.addWithPassword("sesame", func(d *device.Device) {
		d.Rights = device.Rights{Publish: []string{"${user}/#"}, Subscribe: []string{"commands/${client}"}}
	}, "pump", "left", "off")
	connect := func(id, user, password string) (*paho.Client, chan *paho.Disconnect, byte) {
		t.Helper()
		off := make(chan *paho.Disconnect, 1)
		client := paho.NewClient(paho.ClientConfig{Conn: g.dial(5).nc, OnServerDisconnect: func(d *paho.Disconnect) { off <- d }})
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		defer cancel()
		ack, err := client.Connect(ctx, &paho.Connect{ClientID: id, KeepAlive: 30, CleanStart: true, UsernameFlag: true, Username: user, PasswordFlag: true, Password: []byte(password)})
		if ack == nil {
			t.Fatal(err)
		}
		return client, off, ack.ReasonCode
	}
	client, off, code := connect("pump", "pump", "sesame")
	if code != 0 {
		t.Fatalf("CONNACK 0x%02x", code)
	}
	g.revoke("left")
	g.awaitDevices()
	for _, c := range []struct {
		id, user, password string
		code               byte
	}{{"x", "pump", "wrong", 0x86}, {"x", "left", "sesame", 0x87}, {"pump", "off", "sesame", 0x85}} {
		if _, _, code := connect(c.id, c.user, c.password); code != c.code {
			t.Errorf("%+v: CONNACK 0x%02x", c, code)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for topic, want := range map[string]byte{"pump/a": 0, "other/a": 0x87} {
		answer, err := client.Publish(ctx, &paho.Publish{Topic: topic, QoS: 1, Payload: []byte("x")})
		if answer == nil || answer.ReasonCode != want {
			t.Errorf("%s: %+v, %v", topic, answer, err)
		}
	}
	for filter, want := range map[string]byte{"commands/pump": 0, "commands/#": 0x87} {
		answer, err := client.Subscribe(ctx, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: filter}}})
		if answer == nil || answer.Reasons[0] != want {
			t.Errorf("%s: %+v, %v", filter, answer, err)
		}
	}
	g.revoke("pump")
	select {
	case d := <-off:
		if d.ReasonCode != 0x87 {
			t.Errorf("DISCONNECT 0x%02x", d.ReasonCode)
		}
	case <-ctx.Done():
		t.Fatal("it is still connected")
	}
}

func TestMosquitto(t *testing.T) {
	program, err := exec.LookPath("mosquitto_pub")
	if err != nil {
		t.Skip("mosquitto_pub is not installed")
	}
	c, certs := withDevices(t)
	g := startGateway(t, vfs.OS, c)
	dir := t.TempDir()
	for name, lifetime := range map[string]time.Duration{"good": time.Hour, "old": -time.Hour, "gone": time.Hour} {
		if err := device.StoreIn(g.config.DataDir).Add([]string{name}, lifetime, func(d *device.Device, issue device.Issue) error {
			chain, key, err := issue(d)
			return errors.Join(err, os.WriteFile(filepath.Join(dir, name+".pem"), chain, 0o600), os.WriteFile(filepath.Join(dir, name+".key"), key, 0o600))
		}); err != nil {
			t.Fatal(err)
		}
	}
	g.addWithPassword("sesame", nil, "person")
	g.revoke("gone")
	g.awaitDevices()
	_, port, _ := strings.Cut(g.Addrs().TLS.String(), ":")
	publish := func(more ...string) (string, error) {
		out, err := exec.CommandContext(t.Context(), program, append([]string{"-h", "127.0.0.1", "-p", port, "--cafile", certs.ca, "-q", "1", "-t", "a", "-m", "x"}, more...)...).CombinedOutput()
		return string(out), err
	}
	for name, want := range map[string]bool{"good": true, "old": false, "gone": false} {
		if out, err := publish("--cert", filepath.Join(dir, name+".pem"), "--key", filepath.Join(dir, name+".key")); (err == nil) != want {
			t.Errorf("%s: %v, %s", name, err, out)
		}
	}
	for password, want := range map[string]bool{"sesame": true, "open": false} {
		if out, err := publish("-u", "person", "-P", password); (err == nil) != want {
			t.Errorf("password %s: %v, %s", password, err, out)
		}
	}
	same(t, storedValues(g.stored()), "x", "x")
}

// secure sends a request over HTTPS.
func (g *gateway) secure(client *tls.Config, path, body string, headers ...string) (int, string) {
	g.t.Helper()
	r, err := http.NewRequest("POST", "https://"+g.SecureHTTPAddr()+path, strings.NewReader(body))
	if err != nil {
		g.t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	transport := &http.Transport{TLSClientConfig: client}
	defer transport.CloseIdleConnections()
	answer, err := (&http.Client{Transport: transport, Timeout: patience}).Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if err != nil {
		g.t.Fatal(err)
	}
	return answer.StatusCode, string(text)
}

// A new device gets its certificate for a claim token, and publishes with it.
func TestEnrolAndPublishOverHTTPS(t *testing.T) {
	c, certs := withDevices(t)
	g := startGateway(t, vfs.OS, c)
	token, err := device.StoreIn(c.DataDir).NewClaim(device.Claim{Left: 1, UntilMs: time.Now().Add(time.Hour).UnixMilli(), Rights: device.Rights{Publish: []string{"${user}/#"}}})
	if err != nil {
		t.Fatal(err)
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: "pump"}}, key)
	if err != nil {
		t.Fatal(err)
	}
	request := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}))
	if code, answer := g.secure(certs.client, "/v1/enrol", request); code != 401 {
		t.Errorf("without a token: %d %s", code, answer)
	}
	if code, answer := g.secure(certs.client, "/v1/enrol", request, "Authorization", "Bearer "+token+"x"); code != 401 {
		t.Errorf("with a wrong token: %d %s", code, answer)
	}
	code, chain := g.secure(certs.client, "/v1/enrol", request, "Authorization", "Bearer "+token)
	if code != 201 {
		t.Fatalf("%d %s", code, chain)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := tls.X509KeyPair([]byte(chain), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}))
	if err != nil {
		t.Fatal(err)
	}
	own := with(certs.client, pair)
	for path, want := range map[string]int{"/v1/ingest/pump/a": 200, "/v1/ingest/valve/a": 403} {
		if code, answer := g.secure(own, path, "1"); code != want {
			t.Errorf("%s: %d %s", path, code, answer)
		}
	}
	if code, answer := g.secure(own, "/v1/enrol", request); code != 201 {
		t.Errorf("another certificate: %d %s", code, answer)
	}
	if code, answer := g.secure(certs.client, "/v1/ingest/pump/a", "1"); code != 401 {
		t.Errorf("without a certificate: %d %s", code, answer)
	}
	if code, answer := g.secure(own, "/status", ""); code != 403 {
		t.Errorf("what is not for devices: %d %s", code, answer)
	}
	g.revoke("pump")
	g.awaitDevices()
	if code, answer := g.secure(own, "/v1/ingest/pump/a", "1"); code != 403 {
		t.Errorf("revoked: %d %s", code, answer)
	}
	if _, status := g.request("GET", "/status", "", ""); strings.Contains(status, token) {
		t.Error("/status shows the token")
	}
}

// Where an authority is named, devices must show a certificate unless it is optional.
func TestClientAuth(t *testing.T) {
	for auth, want := range map[string]byte{mqtt.Required: 0xFE, mqtt.Optional: 0} {
		c, certs := withDevices(t)
		c.MQTT.TLS.ClientCA, c.MQTT.TLS.ClientAuth = certs.ca, auth
		g := startGateway(t, vfs.OS, c)
		g.addWithPassword("sesame", nil, "person")
		_, code, err := connected(t, options("ssl://"+g.Addrs().TLS.String(), "x", certs.client).SetUsername("person").SetPassword("sesame"))
		if (code == 0 && err == nil) != (want == 0) {
			t.Errorf("%s: code %d, %v", auth, code, err)
		}
		keys := g.addCertified(time.Hour, "pump")
		if _, code, err := connected(t, options("ssl://"+g.Addrs().TLS.String(), "y", with(certs.client, keys["pump"]))); code != 0 {
			t.Errorf("%s: a certificate of the gateway's own authority: code %d, %v", auth, code, err)
		}
	}
}

// What is over a device's limits is refused where the protocol has an answer for that, and waits where it has none.
func TestLimits(t *testing.T) {
	c, _ := withDevices(t)
	g := startGateway(t, vfs.OS, c)
	g.addWithPassword("x", func(d *device.Device) { d.Limits = device.Limits{MessagesPerSecond: 2, MessageBytes: 200} }, "five", "four", "web")
	d, _ := g.connect(5, hello{id: "five", clean: true, user: "five", password: "x"})
	refused := 0
	for id := range uint16(10) {
		d.publish(publish{topic: "a", payload: "x", qos: 1, id: id + 1})
		if reason := d.acked(puback, id+1); reason == 0x97 {
			refused++
		} else if reason != 0 {
			t.Fatalf("PUBACK 0x%02x", reason)
		}
	}
	if refused == 0 {
		t.Error("no message was refused")
	}
	d.publish(publish{topic: "a", payload: strings.Repeat("x", 300), qos: 1, id: 1})
	if first, body := d.next(); first != 0xE0 || body[0] != 0x95 {
		t.Errorf("answer to a large packet: %x % x", first, body)
	}
	d, _ = g.connect(4, hello{id: "four", clean: true, user: "four", password: "x"})
	begin := time.Now()
	for id := range uint16(5) {
		d.publish(publish{topic: "b", payload: "x", qos: 1, id: id + 1})
	}
	for id := range uint16(5) {
		d.acked(puback, id+1)
	}
	if took := time.Since(begin); took < 900*time.Millisecond {
		t.Errorf("five messages took %v", took)
	}
	auth := []string{"Authorization", "Basic d2ViOng="}
	codes := map[int]int{}
	for range 5 {
		code, _ := g.post("/v1/ingest/c", "text/plain", "x", auth...)
		codes[code]++
	}
	if codes[200] == 0 || codes[429] == 0 {
		t.Errorf("HTTP %v", codes)
	}
	if code, answer := g.post("/v1/ingest/c", "text/plain", strings.Repeat("x", 300), auth...); code != 413 {
		t.Errorf("a large message: %d %s", code, answer)
	}
}

// A client id belongs to the device that uses it, until that is gone.
func TestClientIDsBelongToTheirDevices(t *testing.T) {
	c, _ := withDevices(t)
	g := startGateway(t, vfs.OS, c)
	g.addWithPassword("x", nil, "ann", "bob")
	ann, _ := g.connect(4, hello{id: "sensor", user: "ann", password: "x"})
	ann.subscribe("commands", 1)
	connect := func(id, user string) byte {
		t.Helper()
		d := g.dial(4)
		d.send(frame(0x10, append(append(append(append(text("MQTT"), 4, 0xC0, 0, 0), text(id)...), text(user)...), text("x")...)))
		_, body := d.next()
		return body[1]
	}
	if a, b := connect("sensor", "bob"), connect("ann", "bob"); a != 2 || b != 2 {
		t.Fatalf("bob gets codes %d and %d", a, b)
	}
	if code, answer := g.post("/v1/ingest/a", "text/plain", "x", "Authorization", "Basic Ym9iOng=", "X-Client-Id", "ann"); code != 403 {
		t.Errorf("over HTTP: %d %s", code, answer)
	}
	g.revoke("ann")
	ann.ends()
	bob, present := g.connect(4, hello{id: "sensor", user: "bob", password: "x"})
	if present {
		t.Error("bob has got ann's session")
	}
	bob.publish(publish{topic: "commands", payload: "x", qos: 1, id: 1})
	bob.acked(puback, 1)
}

// signed takes tokens of the form eyJ.NAME.END for genuine.
type signed struct{}

func (signed) Verify(_ context.Context, token string, now time.Time) (name string, until time.Time, err error) {
	parts := strings.Split(token, ".")
	end, err := strconv.ParseInt(parts[2], 10, 64)
	if until = time.Unix(end, 0).Add(time.Minute); err == nil && until.Before(now) {
		err = errors.New("the token has expired")
	}
	return parts[1], until, err
}

// A token stands in place of the password, and its connection ends with it.
func TestTokens(t *testing.T) {
	token := func(left time.Duration) string { return fmt.Sprintf("eyJ.pump.%d", time.Now().Add(left).Unix()) }
	c, _ := withDevices(t)
	g := startGatewayWith(t, Options{Tokens: signed{}}, c)
	g.addWithPassword("x", nil, "pump")
	d, _ := g.connect(5, hello{id: "a", clean: true, user: "pump", password: token(time.Hour)})
	d.publish(publish{topic: "a", payload: "mqtt", qos: 1, id: 1})
	d.acked(puback, 1)
	for left, want := range map[time.Duration]int{time.Hour: 200, -time.Hour: 401} {
		if code, answer := g.post("/v1/ingest/a", "text/plain", "http", "Authorization", "Bearer "+token(left)); code != want {
			t.Errorf("a token for %v: %d %s", left, code, answer)
		}
	}
	late, _ := g.connect(5, hello{id: "b", clean: true, user: "pump", password: token(-58 * time.Second)}) // a minute is forgiven
	if first, body := late.next(); first != 0xE0 || body[0] != 0x87 {
		t.Errorf("when the token ends: %x % x", first, body)
	}
	same(t, storedValues(g.stored()), "mqtt", "http")
}

// Devices that come back all at once, with passwords that take their time, do not hold up those that are connected.
func TestManyLogInAtOnce(t *testing.T) {
	c, _ := withDevices(t)
	g := startGateway(t, vfs.OS, c)
	names := make([]string, 40)
	for i := range names {
		names[i] = fmt.Sprint("slow", i)
	}
	g.addWithPassword("sesame", nil, append(names, "steady")...)
	d, _ := g.connect(4, hello{id: "steady", clean: true, user: "steady", password: "sesame"})
	var all sync.WaitGroup
	var accepted atomic.Int64
	begin := time.Now()
	for _, name := range names {
		all.Go(func() {
			// The gateway may turn a device away, but only after it has waited in the queue for that long.
			const serverUnavailable, queueTimeout = 3, 20 * time.Second
			o := options("tcp://"+g.Addrs().TCP.String(), name, nil).SetUsername(name).SetPassword("sesame")
			switch _, code, err := connected(t, o); {
			case code == 0:
				accepted.Add(1)
			case code != serverUnavailable || time.Since(begin) < queueTimeout:
				t.Errorf("%s: code %d, %v", name, code, err)
			}
		})
	}
	done := make(chan struct{})
	go func() { all.Wait(); close(done) }()
	sent, longest := 0, time.Duration(0)
	for open := true; open; sent++ {
		at := time.Now()
		d.publish(publish{topic: "a", payload: "x", qos: 1, id: 1})
		d.acked(puback, 1)
		longest = max(longest, time.Since(at))
		select {
		case <-done:
			open = false
		default:
		}
	}
	t.Logf("%d devices in %v; meanwhile %d messages, the slowest acknowledged after %v", len(names), time.Since(begin), sent, longest)
	if n := int(accepted.Load()); n == 0 || sent < n {
		t.Errorf("%d messages while %d devices logged in", sent, n)
	}
}
