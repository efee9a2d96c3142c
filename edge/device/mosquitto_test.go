package device

import (
	"strings"
	"testing"
)

// Written by mosquitto_passwd 2.0.11, for the passwords secret-7 and secret-old.
const (
	mosquittoPBKDF2 = "pump-7:$7$101$y7B9QDS/YP1QftFS$Qod+i7p+dcsy9nUonxDYDSbj1cD6JLEfbTSLJyY" +
		"XpZWSFkySrIjqNgeJ0ccI2zcJUY6vQBHPmibCz3FERzkCQg=="
	mosquittoSHA512 = "old:$6$QOq1y2SGjAd2c4ic$1kbmyra29/ptHgeFAlCS7EUA3Y6B/Ui2wfDYXKT81b5MOx" +
		"zA2pMC9ceVwOp8fyfe7ollkDujIzivNsD4AXngaA=="
)

func TestMosquittoPasswords(t *testing.T) {
	users, err := ParseMosquittoPasswords([]byte("\ufeff# site\r\n" + mosquittoPBKDF2 + " \r\n\r\n" + mosquittoSHA512))
	if err != nil || len(users) != 2 || users[0].Name != "pump-7" || users[1].Name != "old" {
		t.Fatalf("%+v, %v", users, err)
	}
	for i, password := range []string{"secret-7", "secret-old"} {
		if u := users[i]; !u.HasPassword([]byte(password)) || u.HasPassword([]byte("secret")) || u.HasPassword(nil) {
			t.Errorf("%s: wrong result", u.Name)
		}
	}
	for text, want := range map[string]string{
		"":              "has no users",
		"\xff\xfep\x00": "UTF-16",
		"\npump:secret": "line 2: expected NAME:HASH",
		"pump:$secret":  "line 1: password: not a password hash",
		"pump:$6$AAAA$" + strings.Repeat("A", 22): "line 1: password: the last part of the password hash must be 64 bytes",
		mosquittoPBKDF2[len("pump-7"):]:           "line 1: name:",
		mosquittoPBKDF2 + "\n" + mosquittoPBKDF2:  `line 2: the user "pump-7" is already defined on line 1`,
	} {
		_, err := ParseMosquittoPasswords([]byte(text))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func FuzzMosquittoPasswords(f *testing.F) {
	f.Add([]byte(mosquittoPBKDF2 + "\n" + mosquittoSHA512))
	f.Fuzz(func(t *testing.T, text []byte) {
		users, _ := ParseMosquittoPasswords(text)
		for _, u := range users {
			if _, err := Decode(u.Name, u.Encode()); err != nil && CheckName(u.Name) == nil {
				t.Errorf("accepted an invalid device: %v", err)
			}
		}
	})
}
