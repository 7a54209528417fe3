package config

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestConsoleURLs(t *testing.T) {
	for text, valid := range map[string]bool{
		"": true, "https://id.example/realms/a/": true, "http://localhost:8080": true, "http://[::1]": true,
		"http://id.example": false, "id.example": false, "https://id.example?a": false, "https://u:p@id.example": false,
		"https://id.example/.well-known/openid-configuration": false,
	} {
		issuer, err := parseIssuer(text)
		require.Equal(t, valid, err == nil && issuer == text, text)
	}
}

func TestConflictingConsoleSettingsAreRefused(t *testing.T) {
	for want, change := range map[string]func(*Config){
		"also the address": func(c *Config) { c.Console.Address = c.S3 },
		"loopback":         func(c *Config) { c.Dev, c.Console.Address = true, ":9001" },
		"both or neither":  func(c *Config) { c.Console.Issuer = "https://id.example" },
		"only with":        func(c *Config) { c.Console.Roles = []string{"admins"} },
	} {
		c := Default()
		change(c)
		require.ErrorContains(t, c.validateConsole(), want)
	}
}
