package sorted

import (
	"hash/maphash"
	"strings"
)

// pageWords is the number of words that share an allocation.
const pageWords = 256

var wordSeed = maphash.MakeSeed()

// Words numbers strings from 0, in the order in which they are added. A word costs about 12 bytes more than its text,
// and no pointer. The zero Words is empty. It is not safe for concurrent use, and must not be copied.
type Words struct {
	wordList
	builder strings.Builder // of the open page
	// slots is a hash table with linear probing. An element has a number plus one in the bits of a position in the
	// table, and a part of the hash in the others, so that a search reads no other word.
	slots []uint32
	bytes int
}

// wordList has the texts. A copy stays valid, and may be read while words are added to the original.
type wordList struct {
	pages []string // those that are full
	open  string
	ends  []uint32 // of each word in its page
}

// Len returns the number of words.
func (l *wordList) Len() int { return len(l.ends) }

// At returns a word without copying it.
func (l *wordList) At(i uint32) string {
	page, start := l.open, uint32(0)
	if p := int(i / pageWords); p < len(l.pages) {
		page = l.pages[p]
	}
	if i%pageWords != 0 {
		start = l.ends[i-1]
	}
	return page[start:l.ends[i]]
}

func (w *Words) mask() uint32 { return uint32(len(w.slots) - 1) }

// slot returns the slot that has a word, or else the empty one for it, and the word's part of the hash.
func (w *Words) slot(word string) (s *uint32, tag uint32) {
	hash, mask := uint32(maphash.String(wordSeed, word)), w.mask()
	for i, tag := hash, hash&^mask; ; i++ {
		if s := &w.slots[i&mask]; *s == 0 || *s&^mask == tag && w.At(*s&mask-1) == word {
			return s, tag
		}
	}
}

// Find returns the number of a word.
func (w *Words) Find(word string) (uint32, bool) {
	if len(w.slots) == 0 {
		return 0, false
	}
	s, _ := w.slot(word)
	return *s&w.mask() - 1, *s != 0
}

// Add returns the number of a word, and adds a copy of the word if it is new.
func (w *Words) Add(word string) uint32 {
	if w.Len() >= len(w.slots)/5*4 {
		w.slots = make([]uint32, max(8, 2*len(w.slots)))
		for i := range uint32(w.Len()) {
			s, tag := w.slot(w.At(i))
			*s = tag | (i + 1)
		}
	}
	s, tag := w.slot(word)
	if *s != 0 {
		return *s&w.mask() - 1
	}
	if w.Len() == (len(w.pages)+1)*pageWords {
		w.pages, w.builder = append(w.pages, w.open), strings.Builder{}
		w.builder.Grow(min(len(w.open), 64*pageWords)) // the next words are likely to be as long
	}
	w.builder.WriteString(word)
	w.open, w.ends = w.builder.String(), append(w.ends, uint32(w.builder.Len()))
	*s, w.bytes = tag|uint32(w.Len()), w.bytes+len(word)
	return uint32(w.Len()) - 1
}

func (w *Words) memory() int { return w.bytes + 4*(cap(w.ends)+len(w.slots)) }
