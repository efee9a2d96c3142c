// Package secret reads passwords and tokens from files, and defines the placeholder that replaces them in output.
package secret

import (
	"fmt"
	"io"
	"os"
	"strings"
)

// Redacted replaces a secret in a printed configuration.
const Redacted = "<redacted>"

// bytesMax is far above any password, and above a token with many claims, which has a few KB.
// Limit: Size of a password or token file.
const bytesMax = 64 << 10

// ReadFile returns the contents of a file without trailing line breaks. An empty file is an error.
func ReadFile(name string) (string, error) {
	f, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer func() { _ = f.Close() }()
	text, err := io.ReadAll(io.LimitReader(f, bytesMax+1))
	if err != nil {
		return "", err
	}
	if len(text) > bytesMax {
		return "", fmt.Errorf("%s is larger than %d bytes: it must contain only the password or token", name, bytesMax)
	}
	value := strings.TrimRight(string(text), "\r\n")
	if value == "" {
		return "", fmt.Errorf("%s is empty: it must contain the password or token", name)
	}
	return value, nil
}
