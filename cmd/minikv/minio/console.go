package minio

import (
	"strconv"
	"strings"
	"time"

	"minikv/internal/config"
	"minikv/internal/units"
)

// translateConsole converts MinIO's variables for the web console to minikv settings. An invalid
// value is logged and ignored, so that the S3 API starts regardless.
func (p *plan) translateConsole() {
	for _, v := range []struct{ minio, own string }{
		{"MINIO_BROWSER_REDIRECT_URL", "MINIKV_CONSOLE_URL"}, {"MINIO_SERVER_URL", "MINIKV_S3_URL"},
	} {
		if url, err := config.ParseBaseURL(p.vars[v.minio]); err != nil {
			p.note("ignoring %s: %q is not an http or https URL without a query", v.minio, p.vars[v.minio])
		} else if url != "" {
			p.settings[v.own] = url
		}
	}
	if text := p.vars["MINIO_BROWSER_SESSION_DURATION"]; text != "" {
		if d, err := time.ParseDuration(text); err != nil || d < time.Second || d > config.ConsoleSessionMax {
			p.note("ignoring MINIO_BROWSER_SESSION_DURATION: %q is not a duration from 1s to 720h", text)
		} else {
			p.settings["MINIKV_CONSOLE_SESSION_DURATION"] = text
		}
	}
	if p.vars["MINIO_BROWSER_REDIRECT"] != "" {
		p.settings["MINIKV_CONSOLE_REDIRECT"] = strconv.FormatBool(p.vars.On("MINIO_BROWSER_REDIRECT"))
	}
	// Like MinIO, allow the console without TLS. The page shows a warning.
	p.setDefault("MINIKV_CONSOLE_PLAINTEXT", "true")
}

// setConsoleAddress applies the value of --console-address, which may be empty. MINIO_BROWSER=off
// overrides it and disables the console.
func (p *plan) setConsoleAddress(address string) {
	if units.Choice(p.vars["MINIO_BROWSER"]) == "off" {
		address = config.ConsoleOff
	}
	if address != "" {
		p.settings["MINIKV_CONSOLE_ADDRESS"] = address
	}
}

// consoleAddress returns the address of the console's own port, or "" if it has none.
func (p *plan) consoleAddress() string {
	if address := p.settings["MINIKV_CONSOLE_ADDRESS"]; !strings.EqualFold(address, config.ConsoleOff) {
		return address
	}
	return ""
}

// skipBusyConsolePort drops the console's own port if it is in use, so that the server still
// starts. It does nothing if the user has set MINIKV_CONSOLE_ADDRESS.
func (p *plan) skipBusyConsolePort() {
	address := p.consoleAddress()
	if address == "" || p.vars["MINIKV_CONSOLE_ADDRESS"] != "" {
		return
	}
	if err := p.reserve(address); err != nil {
		p.note("cannot serve the console at %s: %v; it remains at /console/ on the REST port", address, err)
		delete(p.settings, "MINIKV_CONSOLE_ADDRESS")
	}
}
