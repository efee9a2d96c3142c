package codec

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sluice/core/payload/decode"
)

func TestScripts(t *testing.T) {
	const good = "d 12:00 first=7 level=1"
	const body = "{ return {data: {first: input.bytes[0], level: input.fPort}} }"
	for _, c := range []struct{ script, want string }{
		{"function decodeUplink(input) " + body, good},
		{"\ufeff'use strict'; const decodeUplink = (input) => " + body, good},
		{"export function decodeUplink(input) " + body, good},
		{"function decodeUplink(input) " + body + "\nexport { decodeUplink };", good},
		{"exports.decodeUplink = function (input) " + body, good},
		{"module.exports = {f(input) " + body + ", decodeUplink(input) { return this.f(input) }}", good},
		{"var driver = {decodeUplink(input) " + body + "}", good},
		{"function Decoder(bytes, port) { console.log(bytes); return {first: bytes[0], level: port} }", good},
		{"function Decode(port, bytes) { return {first: bytes[0], level: port} }", good},
		{"function Decoder() { throw 1 } function decodeUplink(input) " + body, good},
		{"function Buffer() { this.n = 7 } var console = 1; Decoder = () => ({first: new Buffer().n, level: console})", good},
		{"Decoder = () => ({count: 2n ** 40n})", "d 12:00 count=1099511627776"},
		{"Decoder = () => [{time: new Date(Date.now() - 6e4), a: 1}, {a: 2}]", "d 11:59 a=1"},
		{"decodeUplink = () => ({data: {a: 1, b: 2}, warnings: ['low'], errors: []})", "d 12:00 a=1 b=2 codec: low"},
		{"decodeUplink = () => ({data: {a: 1}, errors: ['bad CRC', {text: 'short'}]})", "codec: bad CRC; short"},
		{"decodeUplink = () => ({warnings: ['unknown port']})", "codec: unknown port"},
		{"decodeUplink = () => {}", "codec: the script returned no data"},
		{"Decoder = () => ({})", "codec: the script returned no data"},
		{"Decoder = () => {\n throw new Error('no') }", "codec: the script threw Error: no at line 2"},
		{"Decoder = () => { throw {toString() { throw 1 }} }", "codec: the script threw an exception"},
		{"Decoder = () => { const a = {}; a.a = a; return a }", "codec: the script threw TypeError: Converting circular"},
		{"const fs = require('fs'); function decodeUplink(input) " + body, good},
		{"Decoder = () => require('fs').readFileSync('a')", `codec: the script threw Error: module "fs" is not available`},
		{"Decoder = () => Decoder()", "codec: " + errCallDepth.Error()},
	} {
		d := newDecoder(t, decode.Mapping{Codec: &decode.Codec{Script: c.script}})
		if got := describe(decodeWith(d, "d", "\x07")); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s\n got %s\nwant %s", c.script, got, c.want)
		}
	}
}

// valueOf evaluates an expression in this process, twice, and returns it as JSON.
func valueOf(t *testing.T, expression string) string {
	t.Helper()
	program, err := compileScript("decodeUplink = (input) => " + expression)
	if err != nil {
		t.Fatalf("%s: %v", expression, err)
	}
	var results [2]string
	for i := range results {
		if results[i], err = evaluate(program, &call{Time: arrival.UnixMilli()}); err != nil {
			results[i] = err.Error()
		}
	}
	if results[0] != results[1] {
		t.Errorf("%s gives %s, and then %s", expression, results[0], results[1])
	}
	return results[0]
}

// In a child process on a slow machine, the script would reach the limit of CPU time first.
func TestOutputIsLimited(t *testing.T) {
	got := valueOf(t, "({a: 'x'.repeat(2 ** 20)})")
	if got != "the script returned 1048584 bytes, and the limit is 1048576" {
		t.Errorf("got %.100s", got)
	}
}

func TestScriptsAreIsolated(t *testing.T) {
	sourceMap := filepath.Join(t.TempDir(), "invalid.map") // reading it would be a syntax error
	if err := os.WriteFile(sourceMap, []byte("secret"), 0o600); err != nil {
		t.Fatal(err)
	}
	for expression, want := range map[string]string{
		"globalThis.n = (globalThis.n ?? 0) + 1":                        "1",
		"Object.prototype.n = ({}.n ?? 0) + 1":                          "1",
		"Buffer.n = (Buffer.n ?? 0) + 1":                                "1",
		"[Date.now() - input.recvTime, new Date()]":                     `[0,"2026-12-20T12:00:00.000Z"]`,
		"[typeof fetch, typeof process, typeof setTimeout].join()":      `"undefined,undefined,undefined"`,
		"1\n//# sourceMappingURL=file://" + sourceMap:                   "1",
		"eval('1\\n//# sourceMappingURL=file://" + sourceMap + "') + 1": "2",
	} {
		if got := valueOf(t, expression); got != want {
			t.Errorf("%s is %s, want %s", expression, got, want)
		}
	}
	valueOf(t, "Math.random()")
}

func TestLoopsAreCounted(t *testing.T) {
	for _, loop := range []string{
		"while (true);", "do {} while (true)", "a: for (;;) continue a", "for (const x of endless());",
		"const o = {...'x'.repeat(600).split('')}; for (const a in o) for (const b in o);",
		"for (;;) try { for (;;); } catch { } finally { }",
		"var x = class { static f(a = () => { for (;;); }) { a() } }; x.f()",
		"return {toJSON() { for (;;); }}",
	} {
		const endless = "const endless = () => ({[Symbol.iterator]: () => ({next: () => ({})})});"
		if got := valueOf(t, "{"+endless+loop+"}"); got != errIterations.Error() {
			t.Errorf("%s: %s", loop, got)
		}
	}
	const closures = "{ const all = []; for (let i = 0; i < 250000; i++) i < 2 && all.push(() => i); " +
		"return all.map((f) => f()) }"
	if got := valueOf(t, closures); got != "[0,1]" {
		t.Errorf("a loop at the limit gives %s", got)
	}
}

// The expected values are those of Node.js 20.
func TestGlobals(t *testing.T) {
	const b = "Buffer.from('ff8001c3a9', 'hex')"
	for expression, want := range map[string]string{
		b + ".readInt16BE(0)":                                          "-128",
		b + ".readUint16LE(1)":                                         "384",
		b + ".readIntLE(1, 3)":                                         "-3997312",
		b + ".slice(1).readUIntBE(0, 3)":                               "8389059",
		b + ".toString('base64')":                                      `"/4ABw6k="`,
		b + ".toString('utf8', 1)":                                     "\"\ufffd\\u0001é\"",
		b + ".subarray(3)":                                             `{"type":"Buffer","data":[195,169]}`,
		b + " instanceof Buffer":                                       "true",
		"Buffer.from('QSAAAA', 'base64').readFloatBE()":                "10",
		"Buffer.concat([Buffer.from('é'), Buffer.alloc(1, 7)]).join()": `"195,169,7"`,
		"{ const b = Buffer.alloc(3); b.writeIntBE(-2, 0, 3); return b.toString('hex') }": `"fffffe"`,
		"{ try { Buffer.alloc(1).readUInt16BE(0) } catch (e) { return e.name } }":         `"RangeError"`,
		"new TextDecoder().decode(new Uint8Array([195, 169]))":                            `"é"`,
		"atob(btoa('ab')) + require('buffer').Buffer.byteLength('é')":                     `"ab2"`,
	} {
		if got := valueOf(t, expression); got != want {
			t.Errorf("%s is %s, want %s", expression, got, want)
		}
	}
}
