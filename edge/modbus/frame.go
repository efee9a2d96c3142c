package modbus

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"os"
)

// expectation describes the response to a request.
type expectation struct {
	unit   byte
	prefix []byte
	size   int
}

// sizeOf returns the size of the response that data begins with, or 0 if it is not the expected one or its exception.
func (e expectation) sizeOf(data []byte) int {
	switch {
	case len(data) >= 2 && data[0] == e.prefix[0]|exceptionFlag:
		return 2
	case len(data) >= e.size && string(data[:len(e.prefix)]) == string(e.prefix):
		return e.size
	}
	return 0
}

// exchangeTCP skips the responses to other transactions. It ignores the unit id, which some devices do not echo. A
// peer that returns the request of a read is a serial converter with an echo, so it cannot confirm a write.
func exchangeTCP(l io.ReadWriter, transaction uint16, request []byte, want expectation, e *echo) ([]byte, error) {
	frame := binary.BigEndian.AppendUint16(nil, transaction)
	frame = append(append(frame, 0, 0, 0, byte(1+len(request)), want.unit), request...)
	if _, err := l.Write(frame); err != nil {
		return nil, err
	}
	for {
		var header [7]byte
		if n, err := io.ReadFull(l, header[:]); n > 0 && timedOut(err) {
			return nil, errTruncated
		} else if err != nil {
			return nil, err
		}
		size := int(binary.BigEndian.Uint32(header[2:])) - 1 // the protocol id before the length is 0
		if size < 2 || size > pduBytesMax {
			return nil, errNotTCP
		}
		response := make([]byte, size)
		if _, err := io.ReadFull(l, response); timedOut(err) {
			return nil, errTruncated
		} else if err != nil {
			return nil, err
		}
		if binary.BigEndian.Uint16(header[:]) != transaction {
			continue
		}
		valid, copied := want.sizeOf(response) == size, bytes.Equal(response, request)
		if copied && !valid {
			*e = echoPresent
		} else if valid && !copied {
			*e = echoAbsent
		}
		if !valid || *e == echoPresent {
			return nil, errNotTCP
		}
		return response, nil
	}
}

const (
	// rtuOverhead is the unit id and the CRC.
	rtuOverhead = 3
	rtuBytesMax = pduBytesMax + rtuOverhead
)

// exchangeRTU finds the response by its content and CRC, because USB adapters and networks do not preserve the silence
// between frames. It skips noise, the echo of the request, and the late responses of other units.
func exchangeRTU(l io.ReadWriter, request []byte, want expectation, e *echo) ([]byte, error) {
	frame := append([]byte{want.unit}, request...)
	frame = binary.LittleEndian.AppendUint16(frame, crc(frame))
	if _, err := l.Write(frame); err != nil {
		return nil, err
	}
	var received []byte
	var chunk [rtuBytesMax]byte
	for {
		n, err := l.Read(chunk[:])
		received = append(received[max(0, len(received)-2*rtuBytesMax):], chunk[:n]...)
		r := scan(received, frame, want, *e)
		if r.response == nil && err == nil {
			continue
		}
		if r.response == nil && *e == echoUnknown {
			if response := scan(received, frame, want, echoAbsent).response; response != nil && timedOut(err) {
				return response, errAmbiguous
			} else if response != nil {
				return nil, err
			}
		}
		switch e.learn(r, frame); {
		case r.response != nil:
			return r.response, nil
		case timedOut(err) && r.noise > 0:
			return nil, errGarbled
		}
		return nil, err
	}
}

func timedOut(err error) bool { return errors.Is(err, os.ErrDeadlineExceeded) }

// crc returns the CRC-16 of Modbus. That of a frame including its CRC is 0.
func crc(data []byte) uint16 {
	sum := uint16(0xFFFF)
	for _, b := range data {
		sum ^= uint16(b)
		for range 8 {
			sum = sum>>1 ^ 0xA001*(sum&1)
		}
	}
	return sum
}
