package gateway

import (
	"bytes"
	"strings"
	"testing"

	"sluice/cmd/internal/conf"
)

func TestValidateSASL(t *testing.T) {
	for _, c := range [][2]string{
		{"{}", ""},
		{"{mechanism: PLAIN, user: u, password: hidden}", ""},
		{"{mechanism: SCRAM-SHA-512, user: u, passwordFile: f}", ""},
		{"{mechanism: OAUTHBEARER, tokenFile: f, extensions: {logicalCluster: lkc-1}}", ""},
		{
			"{mechanism: OAUTHBEARER, tokenEndpoint: 'https://a/token', clientId: c, clientSecret: hidden, scope: kafka}",
			"",
		},
		{
			"{mechanism: scram, user: u, password: hidden}",
			`uplink.sasl.mechanism: "scram": must be PLAIN, SCRAM-SHA-256,`,
		},
		{"{user: u, password: hidden}", `uplink.sasl.mechanism: "": must be`},
		{"{mechanism: PLAIN, password: hidden}", "uplink.sasl.user: must be set"},
		{"{mechanism: PLAIN, user: u}", "uplink.sasl.password or passwordFile: must be set"},
		{
			"{mechanism: PLAIN, user: u, password: hidden, passwordFile: f}",
			"uplink.sasl.password and passwordFile: only one of these settings can be set",
		},
		{
			"{mechanism: PLAIN, user: u, password: hidden, token: hidden}",
			"uplink.sasl.token: this setting does not apply to the SASL mechanism PLAIN",
		},
		{"{mechanism: PLAIN, user: u, password: hidden, extensions: {a: b}}", "uplink.sasl.extensions: this setting"},
		{"{mechanism: OAUTHBEARER}", "uplink.sasl.token or tokenFile or tokenEndpoint: must be set"},
		{"{mechanism: OAUTHBEARER, token: hidden, user: u}", "uplink.sasl.user: this setting"},
		{"{mechanism: OAUTHBEARER, token: hidden, scope: s}", "uplink.sasl.scope: this setting"},
		{
			"{mechanism: OAUTHBEARER, tokenEndpoint: 'https://a/token', clientSecret: hidden}",
			"uplink.sasl.clientId: must be set",
		},
		{
			"{mechanism: OAUTHBEARER, tokenEndpoint: 'https://a/token', clientId: c}",
			"uplink.sasl.clientSecret or clientSecretFile: must be set",
		},
		{
			"{mechanism: OAUTHBEARER, tokenEndpoint: 'a/token', clientId: c, clientSecret: hidden}",
			"uplink.sasl.tokenEndpoint: must be a URL",
		},
		{
			"{mechanism: OAUTHBEARER, tokenEndpoint: 'https://me:hidden@a/token', clientId: c, clientSecret: hidden}",
			"uplink.sasl.tokenEndpoint: must be a URL",
		},
		{"{mechanism: OAUTHBEARER, token: hidden, extensions: {auth: x}}", `uplink.sasl.extensions: "auth"`},
		{
			"{mechanism: OAUTHBEARER, token: hidden, extensions: {a: \"b\\x01auth=c\"}}",
			"uplink.sasl.extensions.a: must be",
		},
		{"{mechanism: PLAIN, user: u, password: <redacted>}", "uplink.sasl.password: the value is a placeholder"},
		{"{mechanism: PLAIN, username: u}", `unknown field "username" (known: clientId,`},
	} {
		text, want := c[0], c[1]
		c := Default()
		err := conf.Parse("edge.yaml", []byte("uplink: {sasl: "+text+"}"), &c)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: the error is %v, want %q", text, err, want)
		}
		if err != nil && strings.Contains(err.Error(), "hidden") {
			t.Errorf("%s: the error shows a secret: %v", text, err)
		}
		var printed bytes.Buffer
		if err := conf.Print(&printed, c); err != nil {
			t.Fatal(err)
		}
		if want == "" && strings.Contains(printed.String(), "hidden") {
			t.Errorf("%s: a secret is printed:\n%s", text, &printed)
		}
	}
}
