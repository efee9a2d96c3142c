package packed

import (
	"encoding/binary"
	"strings"
)

const (
	// dictionaryBytes limits a Dictionary. It has room for some thousand gateways or zones.
	dictionaryBytes = 512 << 10
	// phraseBytes is the approximate size of a phrase in a Dictionary without its text.
	phraseBytes = 56
)

// Dictionary encodes the phrases that many devices have in common, such as zones, as numbers. Once it is full, further
// phrases stand for themselves. It never forgets, so a phrase always has the same encoding. The zero value is empty.
type Dictionary struct {
	numbers map[string]uint32
	phrases []string
	bytes   int
	scratch []byte
}

// Append appends the encoding of a phrase.
func (d *Dictionary) Append(out, phrase []byte) []byte {
	n, known := d.numbers[string(phrase)]
	if !known {
		if d.bytes+len(phrase) > dictionaryBytes {
			return append(binary.AppendUvarint(out, uint64(2*len(phrase)+1)), phrase...)
		}
		if d.numbers == nil {
			d.numbers = map[string]uint32{}
		}
		n, d.phrases = uint32(len(d.phrases)), append(d.phrases, string(phrase))
		d.numbers[d.phrases[n]], d.bytes = n, d.bytes+len(phrase)+phraseBytes
	}
	return binary.AppendUvarint(out, 2*uint64(n))
}

// Cut decodes the phrase at the start of data.
func (d *Dictionary) Cut(data []byte) (phrase string, rest []byte) {
	n, size := binary.Uvarint(data)
	if data = data[size:]; n%2 == 0 {
		return d.phrases[n/2], data
	}
	return string(data[:n/2]), data[n/2:]
}

// AppendTexts encodes texts as one phrase. It leaves out a device's name, so that devices share a phrase although their
// MQTT topics or client ids differ.
func (d *Dictionary) AppendTexts(out []byte, name string, texts ...string) []byte {
	phrase := d.scratch[:0]
	for _, text := range texts {
		if at := strings.Index(text, name); at >= 0 && name != "" {
			phrase = append(binary.AppendUvarint(phrase, uint64(2*at+1)), text[:at]...)
			text = text[at+len(name):]
		}
		phrase = append(binary.AppendUvarint(phrase, uint64(2*len(text))), text...)
	}
	d.scratch = phrase
	return d.Append(out, phrase)
}

// CutTexts decodes the texts at the start of data, and returns the rest. A text that is already right costs no
// allocation.
func (d *Dictionary) CutTexts(data []byte, name string, texts ...*string) []byte {
	phrase, rest := d.Cut(data)
	next := func() (part string, nameFollows bool) {
		n, size := binary.Uvarint([]byte(phrase[:min(len(phrase), binary.MaxVarintLen32)]))
		part, phrase = phrase[size:][:n/2], phrase[size:][n/2:]
		return part, n%2 == 1
	}
	for _, text := range texts {
		before, nameFollows := next()
		if !nameFollows {
			*text = before
		} else if after, _ := next(); !isJoined(*text, before, name, after) {
			*text = before + name + after
		}
	}
	return rest
}

func isJoined(text, a, b, c string) bool {
	return len(text) == len(a)+len(b)+len(c) && text[:len(a)] == a && text[len(a):][:len(b)] == b &&
		text[len(a)+len(b):] == c
}
