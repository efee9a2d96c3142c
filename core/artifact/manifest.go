// Package artifact stores signed files, such as firmware images and programs, in two topics.
//
// A manifest names a file and has its hash and signature. It is written after the file's chunks, so an artifact that
// is listed is complete. The package does not verify what it reads: the installer checks the manifest with
// [Manifest.Verify], and the content against the manifest's hash. FORMAT.md describes the records.
package artifact

import (
	"cmp"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"time"
)

const (
	// ChunkBytes is the size of one record. It is what a download repeats after a cut, and takes 16 s at 64 kbit/s.
	ChunkBytes = 128 << 10
	// bytesMax has room for a compressed image of an operating system, and fits the int of a 32-bit gateway.
	// Limit: Size of an artifact.
	bytesMax = 2<<30 - 1
	// textBytesMax keeps a URL with the file's name short enough for small devices.
	// Limit: Size of an artifact's name, version, hardware or file name.
	textBytesMax = 64
)

// The kinds of artifacts. Gateways verify each kind with its own keys.
const (
	Firmware = "firmware" // for devices
	Program  = "program"  // sluice-edge itself
)

// Manifest describes an artifact.
type Manifest struct {
	Name    string `json:"name"`
	Version string `json:"version"` // as the device or the program reports it
	Kind    string `json:"kind"`
	// Hardware is the platform of a program, such as linux/arm64. For firmware it is optional, and not checked.
	Hardware  string `json:"hardware,omitempty"`
	File      string `json:"file"` // the name under which devices download it
	Size      int64  `json:"size"`
	SHA256    string `json:"sha256"` // in hexadecimal
	Signature []byte `json:"signature"`
	// Replaces is a later version of a program that this one may replace. It has a signature of its own, so that
	// releases that do not know it can verify the rest.
	Replaces          string `json:"replaces,omitempty"`
	ReplacesSignature []byte `json:"replaces_signature,omitempty"`
	// Uploaded is the timestamp of the first chunk, by which readers find it. It is not signed.
	Uploaded time.Time `json:"uploaded"`
}

// Ref returns NAME@VERSION, by which commands refer to the artifact.
func (m Manifest) Ref() string { return m.Name + "@" + m.Version }

// SameVersion reports whether two versions are equal apart from a leading v, as in v1.2.0.
func SameVersion(a, b string) bool { return strings.TrimPrefix(a, "v") == strings.TrimPrefix(b, "v") }

// Validate returns an error that names the invalid field.
func (m Manifest) Validate() error {
	for _, f := range [][3]string{
		{"name", m.Name, "._-"}, {"version", m.Version, "._-+~:()"}, {"file", m.File, "._-"},
		{"hardware", m.Hardware, "._-+/"}, {"replaces", cmp.Or(m.Replaces, "none"), "._-+~:()"},
	} {
		invalid := func(r rune) bool {
			return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune(f[2], r)
		}
		if strings.Trim(f[1], ".") == "" && f[0] != "hardware" || len(f[1]) > textBytesMax ||
			strings.ContainsFunc(f[1], invalid) {
			return fmt.Errorf("%s: %.80q: must have 1 to %d characters; use only ASCII letters, digits and %s",
				f[0], f[1], textBytesMax, f[2])
		}
	}
	switch sum, err := hex.DecodeString(m.SHA256); {
	case m.Kind != Firmware && m.Kind != Program:
		return fmt.Errorf("kind: %.80q: must be %s or %s", m.Kind, Firmware, Program)
	case m.Size < 1 || m.Size > bytesMax:
		return fmt.Errorf("size: %d: must be from 1 to %d bytes", m.Size, bytesMax)
	case err != nil || len(sum) != sha256.Size || m.SHA256 != strings.ToLower(m.SHA256):
		return fmt.Errorf("sha256: %.80q: must be 64 lower-case hexadecimal digits", m.SHA256)
	}
	return nil
}

// signed is the text that the signature covers. Its first line keeps a signature from being valid for anything else.
func (m Manifest) signed() []byte {
	return fmt.Appendf(nil, "sluice.artifact 1\n%s\n%s\n%s\n%s\n%s\n%d\n%s\n",
		m.Name, m.Version, m.Kind, m.Hardware, m.File, m.Size, m.SHA256)
}

// signedReplacement is the text that ReplacesSignature covers.
func (m Manifest) signedReplacement() []byte {
	return fmt.Appendf(nil, "sluice.replaces 1\n%s\n%s", m.Replaces, m.signed())
}

// Signed returns the manifest with a signature.
func (m Manifest) Signed(key ed25519.PrivateKey) Manifest {
	m.Signature = ed25519.Sign(key, m.signed())
	if m.Replaces != "" {
		m.ReplacesSignature = ed25519.Sign(key, m.signedReplacement())
	}
	return m
}

// Verify returns an error unless the manifest is valid and signed with one of the keys.
func (m Manifest) Verify(keys []ed25519.PublicKey) error {
	if err := m.Validate(); err != nil {
		return err
	}
	for _, key := range keys {
		if ed25519.Verify(key, m.signed(), m.Signature) &&
			(m.Replaces == "" || ed25519.Verify(key, m.signedReplacement(), m.ReplacesSignature)) {
			return nil
		}
	}
	return errors.New("the artifact is not signed with a trusted key")
}

func (m Manifest) chunks() int64 { return (m.Size + ChunkBytes - 1) / ChunkBytes }

func (m Manifest) chunkKey(i int64) string { return fmt.Sprintf("%s/%d", m.Ref(), i) }

func (m Manifest) chunkBytes(i int64) int { return int(min(ChunkBytes, m.Size-i*ChunkBytes)) }

func (m Manifest) chunkTime(i int64) time.Time {
	return m.Uploaded.Add(time.Duration(i) * time.Millisecond)
}
