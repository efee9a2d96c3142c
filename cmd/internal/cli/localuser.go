package cli

import (
	"os"
	"os/user"
)

// LocalUser returns user@host.
func LocalUser() string {
	name := os.Getenv("USER")
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	host, _ := os.Hostname() // the text is only informational
	return name + "@" + host
}
