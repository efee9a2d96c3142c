package http

import (
	"bytes"
	"fmt"
	"net/http"
	"strconv"
)

// head is the beginning of a request up to and with the empty line.
type head struct {
	text   []byte // with \r\n as every line's end
	size   int    // in what was read
	length int64  // of the body; -1: chunked

	host           []byte
	hosted, newer  bool // a Host is there; HTTP/1.1, which needs one
	body           bool // the method has one
	chunked, sized bool
}

// methods that a request can begin with. POST, PUT and PATCH have a body.
var methods = []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "CONNECT", "TRACE"}

// beginsRequest says whether b can be the beginning of a request, or is empty.
func beginsRequest(b []byte) bool {
	for _, m := range methods {
		m += " "
		if n := min(len(m), len(b)); string(b[:n]) == m[:n] {
			return true
		}
	}
	return false
}

// parseHead reads a head. scanned is where its first line without an end begins, from call to call. done is false when more must come.
func parseHead(b []byte, scanned *int) (h *head, done bool, bad *refusal) {
	if len(b) == 0 {
		return nil, false, nil
	}
	if bad := notHTTP(b); bad != nil {
		return nil, false, bad
	}
	end := *scanned
	for {
		at := bytes.IndexByte(b[end:], '\n')
		if at < 0 {
			*scanned = end
			return nil, false, writtenOut(b[end:])
		}
		line := bytes.TrimSuffix(b[end:end+at], []byte{'\r'})
		first := end == 0
		end += at + 1
		if len(line) == 0 {
			break
		}
		if bad := checkLine(line, first); bad != nil { // before the rest has come: it may never
			return nil, false, bad
		}
	}
	h = &head{size: end}
	if bad := h.read(b[:end]); bad != nil {
		return nil, false, bad
	}
	return h, true, nil
}

func notHTTP(b []byte) *refusal {
	switch {
	case b[0] == 0x16:
		return refuse(http.StatusBadRequest, "the client uses TLS, but this port serves plain HTTP",
			"use http:// instead of https://")
	case b[0] == 0x10:
		return refuse(http.StatusBadRequest, "the client uses MQTT, but this port serves HTTP",
			"connect to the gateway's MQTT port, usually 1883")
	case (b[0]|0x20) < 'a' || (b[0]|0x20) > 'z':
		return refuse(http.StatusBadRequest, "the request is not HTTP: it does not begin with a method", "begin with POST /v1/ingest/<mqtt topic> HTTP/1.1")
	}
	return nil
}

// writtenOut finds line ends that were sent as the four characters \r\n.
func writtenOut(line []byte) *refusal {
	if bytes.Contains(line, []byte(`\r\n`)) {
		return refuse(http.StatusBadRequest, `the line ends are missing: \r\n was sent as text`,
			"end each line with CR LF (bytes 13 and 10); in a shell, use printf instead of echo")
	}
	return nil
}

func checkLine(line []byte, first bool) *refusal {
	if bad := writtenOut(line); bad != nil {
		return bad
	}
	if first {
		words := bytes.Fields(line)
		if len(words) != 3 || !bytes.HasPrefix(bytes.ToUpper(words[2]), []byte("HTTP/1.")) {
			return refuse(http.StatusBadRequest, fmt.Sprintf("the request line is %.80q: expected a method, "+
				"a path without spaces, and HTTP/1.1", line), "begin with POST /v1/ingest/<mqtt topic> HTTP/1.1")
		}
		if path := words[1]; path[0] != '/' && !bytes.Contains(path, []byte("://")) {
			return refuse(http.StatusBadRequest, fmt.Sprintf("the path %.80q does not begin with /", path), "begin with POST /v1/ingest/<mqtt topic> HTTP/1.1")
		}
		return nil
	}
	name, _, colon := bytes.Cut(line, []byte{':'})
	if line[0] == ' ' || line[0] == '\t' { // a folded line belongs to the one above
		return nil
	}
	if !colon || len(name) == 0 || bytes.ContainsAny(name, " \t\"(),/;<=>?@[\\]{}") {
		return refuse(http.StatusBadRequest, fmt.Sprintf("the line %.80q is not a header: it is malformed, "+
			"or the empty line before the body is missing", line),
			"write headers as Name: value, then an empty line, then the body")
	}
	return nil
}

// read takes out what says how long the body is. The text stays as it came when all of it is strict, and is written anew otherwise.
func (h *head) read(b []byte) *refusal {
	h.text = b[:len(b):len(b)] // what follows in memory is the body
	all, strict := b, true
	rewritten := func(upTo []byte) { // from here on
		if strict {
			h.text = append(make([]byte, 0, len(all)+16), all[:len(all)-len(upTo)]...)
			strict = false
		}
	}
	for n := 0; ; n++ {
		at := bytes.IndexByte(b, '\n')
		line, rest := b[:at], b[at+1:]
		if at == 0 || line[at-1] != '\r' {
			rewritten(b)
		} else {
			line = line[:at-1]
		}
		again := false
		if n == 0 {
			line = h.first(line)
			if len(line) != at-1 || !bytes.HasPrefix(b, line) {
				rewritten(b)
			}
		} else if len(line) > 0 {
			var bad *refusal
			if again, bad = h.header(line); bad != nil {
				return bad
			}
		}
		if again {
			rewritten(b)
		} else if !strict {
			h.text = append(append(h.text, line...), "\r\n"...)
		}
		if b = rest; len(line) == 0 {
			return h.check()
		}
	}
}

// first reads the request line, and returns it in its strict form.
func (h *head) first(line []byte) []byte {
	method, rest, _ := bytes.Cut(line, []byte{' '})
	h.body = string(method) == "POST" || string(method) == "PUT" || string(method) == "PATCH"
	version := rest[max(bytes.LastIndexByte(rest, ' ')+1, 0):]
	h.newer = bytes.EqualFold(version, []byte("HTTP/1.1"))
	if bytes.HasPrefix(version, []byte("HTTP/")) && bytes.Count(line, []byte{' '}) == 2 {
		return line
	}
	words := bytes.Fields(line)
	words[2] = bytes.ToUpper(words[2])
	h.newer = string(words[2]) == "HTTP/1.1"
	return bytes.Join(words, []byte{' '})
}

func (h *head) check() *refusal {
	switch {
	case !h.hosted && h.newer:
		return refuse(http.StatusBadRequest, "the Host header is missing",
			"HTTP/1.1 requires a Host header with the gateway's name or address")
	case h.chunked && h.sized:
		return refuse(http.StatusBadRequest, "the request has both Content-Length and Transfer-Encoding", "send one of them")
	case h.chunked:
		h.length = -1
	case !h.sized && h.body:
		return refuse(http.StatusLengthRequired, "the Content-Length header is missing", "send Content-Length with the number of bytes in the body, 0 for none")
	}
	return nil
}

// header looks at one header; again says that it only repeats one before it, or says nothing.
func (h *head) header(line []byte) (again bool, bad *refusal) {
	name, value, _ := bytes.Cut(line, []byte{':'})
	value = bytes.TrimSpace(value)
	switch {
	case bytes.EqualFold(name, []byte("Host")): // some modems send their own beside the firmware's
		if h.hosted && string(h.host) != string(value) {
			return false, refuse(http.StatusBadRequest,
				fmt.Sprintf("the Host header appears twice, as %.80q and %.80q", h.host, value), "send it once")
		}
		again, h.hosted, h.host = h.hosted, true, value
	case bytes.EqualFold(name, []byte("Content-Length")):
		if len(value) == 0 { // a library has forgotten to fill it in
			return true, nil
		}
		n, err := strconv.ParseUint(string(value), 10, 62)
		if err != nil {
			return false, refuse(http.StatusBadRequest, fmt.Sprintf("Content-Length is %.40q, not a number of bytes", value), "Content-Length is the number of bytes in the body")
		}
		if h.sized && h.length != int64(n) {
			return false, refuse(http.StatusBadRequest,
				fmt.Sprintf("Content-Length appears twice, as %d and %d", h.length, n), "send it once")
		}
		again, h.sized, h.length = h.sized, true, int64(n)
	case bytes.EqualFold(name, []byte("Transfer-Encoding")):
		if !bytes.EqualFold(value, []byte("chunked")) {
			return false, refuse(http.StatusNotImplemented, fmt.Sprintf("transfer encoding %.40q is not supported",
				value), "send Content-Length, or Transfer-Encoding: chunked")
		}
		h.chunked = true
	}
	return again, nil
}
