package principal

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"strings"
	"testing"
)

func subject(t *testing.T, rdns pkix.RDNSequence) []byte {
	t.Helper()
	der, err := asn1.Marshal(rdns)
	if err != nil {
		t.Fatal(err)
	}
	return der
}

func TestName(t *testing.T) {
	oid := func(n ...int) asn1.ObjectIdentifier { return n }
	one := func(id asn1.ObjectIdentifier, v any) pkix.RelativeDistinguishedNameSET {
		return pkix.RelativeDistinguishedNameSET{{Type: id, Value: v}}
	}
	for want, rdns := range map[string]pkix.RDNSequence{
		"":                           {},
		"CN=alice,OU=water,O=City":   {one(oid(2, 5, 4, 10), "City"), one(oid(2, 5, 4, 11), "water"), one(oid(2, 5, 4, 3), "alice")},
		"CN=a+UID=7,DC=city":         {one(oid(0, 9, 2342, 19200300, 100, 1, 25), "city"), {{Type: oid(0, 9, 2342, 19200300, 100, 1, 1), Value: "7"}, {Type: oid(2, 5, 4, 3), Value: "a"}}},
		`CN=a\,b\=\+\"\\\#\<\>\;ü`:   {one(oid(2, 5, 4, 3), `a,b=+"\#<>;ü`)},
		`CN=\ \ a b\ `:               {one(oid(2, 5, 4, 3), "  a b ")},
		`CN=\ \ `:                    {one(oid(2, 5, 4, 3), "  ")},
		"2.5.4.5=#130137,CN=pump":    {one(oid(2, 5, 4, 3), "pump"), one(oid(2, 5, 4, 5), "7")},
		"1.2.840.113549.1.9.1=#1301": {one(oid(1, 2, 840, 113549, 1, 9, 1), "a")},
	} {
		got, err := Name(subject(t, rdns))
		if err != nil || got != want && !strings.HasPrefix(got, want) {
			t.Errorf("got %q, %v; want %q", got, err, want)
		}
	}
	if _, err := Name([]byte{0x30, 5, 1}); err == nil {
		t.Error("half a subject is taken")
	}
}

// TestRules has the examples of KIP-371 and of Kafka's documentation.
func TestRules(t *testing.T) {
	const kafka = `RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/,
		RULE:^CN=(.*?),OU=(.*?),O=(.*?),L=(.*?),ST=(.*?),C=(.*?)$/$1@$2/L,
		RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/L,
		DEFAULT`
	for _, c := range []struct{ rules, name, want string }{
		{"", "CN=a,O=b", "CN=a,O=b"},
		{" DEFAULT ", "CN=a", "CN=a"},
		{kafka, "CN=serviceuser,OU=ServiceUsers,O=Unknown,L=Unknown,ST=Unknown,C=Unknown", "serviceuser"},
		{kafka, "CN=adminUser,OU=Admin,O=Unknown,L=Unknown,ST=Unknown,C=Unknown", "adminuser@admin"},
		{kafka, "OU=x,cn=Pump.7", "pump.7"},
		{kafka, "OU=x", "OU=x"},
		{`RULE:CN=(\w+)\/(\w+)/$2\/\$$10/U`, "CN=a/b", "B/$A0"},
		{`RULE:CN=(.*)/$1$2$/`, "CN=a", "a$2$"},
	} {
		rules, err := Parse(c.rules)
		if err != nil {
			t.Errorf("%s: %v", c.rules, err)
			continue
		}
		if got, err := rules.Apply(c.name); err != nil || got != c.want {
			t.Errorf("%s makes %q of %q, %v; want %q", c.rules, got, c.name, err, c.want)
		}
	}
	rules, err := Parse("RULE:CN=a/b/")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := rules.Apply("CN=ab"); !errors.Is(err, ErrNoRule) {
		t.Errorf("a pattern that fits a part: %v", err)
	}
}

func TestBadRules(t *testing.T) {
	for text, want := range map[string]string{
		"RULE:a/b":            "a slash is missing",
		"RULE:(/b/":           "missing closing )",
		"RULE:a/b/X":          "missing comma before",
		"default":             "rule must be DEFAULT or",
		"DEFAULT RULE:a/b/":   "missing comma before",
		`RULE:a\/b/`:          "a slash is missing",
		"RULE:(?!a)b/c/":      "invalid or unsupported Perl syntax",
		"DEFAULT,RULE:a/b/,x": "rule must be DEFAULT or",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

func FuzzRules(f *testing.F) {
	f.Add(`RULE:^CN=(.*?),OU=x$/$1\$/L, DEFAULT`, "CN=a,OU=x")
	f.Add(`RULE:(a)(b)/$12$3\`, "ab")
	f.Fuzz(func(t *testing.T, text, name string) {
		rules, err := Parse(text)
		if err != nil {
			return
		}
		if len(rules) == 0 {
			t.Error("no rule, and no error")
		}
		_, _ = rules.Apply(name)
	})
}

func FuzzName(f *testing.F) {
	f.Add([]byte{0x30, 0x0c, 0x31, 0x0a, 0x30, 0x08, 0x06, 0x03, 0x55, 0x04, 0x03, 0x0c, 0x01, 'a'})
	f.Fuzz(func(t *testing.T, der []byte) { _, _ = Name(der) })
}
