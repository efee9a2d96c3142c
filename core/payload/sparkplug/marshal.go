package sparkplug

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
)

const (
	sessionMagic   = "SLSP"
	sessionVersion = 1
	// sessionPrefixBytes covers the magic number, the version and the checksum.
	sessionPrefixBytes = len(sessionMagic) + 1 + 4
)

// ErrNewerVersion is returned for a session that a later release has saved.
var ErrNewerVersion = errors.New("the saved Sparkplug session state was written by a newer release")

var (
	errCorrupt = errors.New("the saved Sparkplug session state is corrupt")
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// MarshalBinary returns the durable state, as FORMAT.md specifies it.
func (s *Session) MarshalBinary() ([]byte, error) {
	body, err := json.Marshal(s.state)
	if err != nil {
		return nil, fmt.Errorf("encode Sparkplug session: %w", err)
	}
	data := append([]byte(sessionMagic), sessionVersion)
	return append(binary.BigEndian.AppendUint32(data, crc32.Checksum(body, castagnoli)), body...), nil
}

// UnmarshalBinary replaces the session with a saved one. After an error the session is unchanged.
func (s *Session) UnmarshalBinary(data []byte) error {
	if len(data) < sessionPrefixBytes || !bytes.HasPrefix(data, []byte(sessionMagic)) {
		return errCorrupt
	}
	version, sum := data[len(sessionMagic)], binary.BigEndian.Uint32(data[len(sessionMagic)+1:])
	if version > sessionVersion {
		return fmt.Errorf("%w (version %d)", ErrNewerVersion, version)
	}
	var loaded Session
	body := data[sessionPrefixBytes:]
	if version == 0 || crc32.Checksum(body, castagnoli) != sum || json.Unmarshal(body, &loaded.state) != nil {
		return errCorrupt
	}
	for name, b := range loaded.Devices {
		if b == nil {
			return errCorrupt
		}
		b.index = newIndex(b.Metrics)
		loaded.size += b.size(name)
	}
	*s = loaded
	return nil
}
