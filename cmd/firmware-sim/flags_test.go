package main

import "testing"

func TestLeadingZerosAreDecimal(t *testing.T) {
	c := root()
	if err := c.ParseFlags([]string{"--devices", "010"}); err != nil || c.Flag("devices").Value.String() != "10" {
		t.Errorf("--devices 010 is %v: %v", c.Flag("devices").Value, err)
	}
}
