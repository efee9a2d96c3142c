package edge

import (
	"crypto/tls"
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"sluice/core/vfs"
)

func basicAuth(name, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(name+":"+password))
}

// A certificate from an unknown CA neither locks its device out nor authenticates it.
func TestManufacturerCertificate(t *testing.T) {
	t.Parallel()
	for _, topic := range []string{"", "sluice.devices"} {
		c, certs := withDevices(t)
		c.Devices.Topic = topic
		g := startGateway(t, vfs.OS, c)
		g.addWithPassword("x", nil, "modem")
		g.addCertified(time.Hour, "other")
		maker := signedBy(t, newCertificates(t).client.Certificates[0], "modem", false)
		client := certs.client.Clone()
		client.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &maker, nil }
		a := g.Addrs()
		for _, broker := range []string{"ssl://" + a.TLS.String(), "wss://" + a.SecureWebSocket.String() + "/mqtt"} {
			for password, want := range map[string]byte{"x": 0, "wrong": 4, "": 4} {
				o := options(broker, "id", client).SetUsername("modem").SetPassword(password).SetProtocolVersion(4)
				if _, code, err := connected(t, o); code != want || want == 0 && err != nil {
					t.Errorf("%s with password %q: code %d, %v", broker, password, code, err)
				}
			}
		}
		if code, body := g.secure(client, "/v1/ingest/a", "1", "Authorization", basicAuth("modem", "x")); code != 200 {
			t.Errorf("HTTPS with the password: %d %s", code, body)
		}
		code, body := g.secure(client, "/v1/ingest/a", "1")
		if code != 401 || !strings.Contains(body, "unknown authority") {
			t.Errorf("HTTPS with only the certificate: %d %s", code, body)
		}
	}
}

func TestMACAddressAsDeviceName(t *testing.T) {
	t.Parallel()
	const mac = "a4:cf:12:e5:b7:c0"
	c, _ := withDevices(t)
	g := startGateway(t, vfs.OS, c)
	g.addWithPassword("pass:word", nil, mac, "a4")
	g.connect(4, hello{id: mac, clean: true, user: mac, password: "pass:word"})
	for _, name := range []string{mac, "a4"} {
		code, body := g.post("/v1/ingest/a", "text/plain", "1", "Authorization", basicAuth(name, "pass:word"))
		if all := g.stored(); code != 200 || all[len(all)-1].headers["gateway.user"] != name {
			t.Errorf("%s: %d %s; stored %v", name, code, body, all)
		}
	}
	if code, body := g.post("/v1/ingest/a", "text/plain", "1", "Authorization", basicAuth(mac, "word")); code != 401 {
		t.Errorf("wrong password: %d %s", code, body)
	}
}

func TestHintForADeviceWithoutECDSA(t *testing.T) {
	t.Parallel()
	c, certs := withDevices(t)
	c.MQTT.TLS.Legacy = true
	g := startGateway(t, vfs.OS, c)
	client := certs.client.Clone()
	client.MaxVersion, client.CipherSuites = tls.VersionTLS12, []uint16{tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256}
	if _, err := tls.Dial("tcp", g.Addrs().TLS.String(), client); err == nil {
		t.Fatal("the handshake succeeded")
	}
	g.await(func() bool { return len(g.rejected()) > 0 })
	const want = "; use an RSA key in mqtt.tls.cert for devices without ECDSA"
	if got := g.rejected()[0]; !strings.Contains(got, "no cipher suite") ||
		!strings.HasSuffix(got, want) || strings.Contains(got, "legacy") {
		t.Errorf("reason: %s", got)
	}
}
