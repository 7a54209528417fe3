package command

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"minikv/cmd/minikv/bucketcmd"
	"minikv/gateway/auth/publicaccess"
	"minikv/internal/units"
)

func addBucketChangeFlags(f *pflag.FlagSet) {
	f.String("versioning", "", "on keeps old versions of objects; off suspends that")
	f.String("expire", "", "delete objects this long after they were written, such as 30d, or off")
	f.String("expire-noncurrent", "", "delete versions this long after they were replaced or deleted, such as 30d, or off")
	f.String("public", "", "what everybody may do: any of download, list, upload and delete, separated by commas; or off")
	f.Var(new(oneFolder), "folder", "apply the expiry and public access only to this folder")
}

// oneFolder is a string flag whose second value would otherwise replace the first in silence.
type oneFolder string

func (f *oneFolder) String() string { return string(*f) }
func (*oneFolder) Type() string     { return "string" }

func (f *oneFolder) Set(name string) error {
	if *f != "" && string(*f) != name {
		return errors.New("the command takes one folder; run it once for each")
	}
	*f = oneFolder(name)
	return nil
}

// bucketChange returns the change that the flags of addBucketChangeFlags ask for.
func bucketChange(f *pflag.FlagSet) (c *bucketcmd.Change, err error) {
	c = new(bucketcmd.Change)
	if c.Prefix, err = folderPrefix(f.Lookup("folder")); err != nil {
		return nil, err
	}
	if c.Versioning, err = versioningChoice(f.Lookup("versioning")); err != nil {
		return nil, err
	}
	if c.Public, err = publicMode(f.Lookup("public")); err != nil {
		return nil, err
	}
	for _, name := range []string{"expire", "expire-noncurrent"} {
		if !f.Changed(name) {
			continue
		}
		days, err := expiryDays(f.Lookup(name))
		if err != nil {
			return nil, err
		}
		c.Expiry = append(c.Expiry, bucketcmd.Expiry{Prefix: c.Prefix, Noncurrent: name != "expire", Days: days})
	}
	if c.Prefix != "" && (c.IsEmpty() || c.Versioning != nil) {
		return nil, usagef("--folder goes only with --expire, --expire-noncurrent and --public")
	}
	return c, nil
}

// folderPrefix adds a final slash, so that ann does not select anna. It refuses an empty value, so
// that an unset shell variable does not select the whole bucket.
func folderPrefix(f *pflag.Flag) (string, error) {
	if !f.Changed {
		return "", nil
	}
	name := f.Value.String()
	isPattern := strings.ContainsAny(name, "*?") || strings.Contains(name, "${")
	if name == "" || name[0] == '/' || isPattern {
		return "", usagef("--folder %q: give a name such as logs/2026, without wildcards or a leading slash", name)
	}
	return strings.TrimSuffix(name, "/") + "/", nil
}

func versioningChoice(f *pflag.Flag) (*bool, error) {
	if !f.Changed {
		return nil, nil
	}
	switch units.Choice(f.Value.String()) {
	case "on", "enable", "enabled":
		return new(true), nil
	case "off", "suspend", "suspended":
		return new(false), nil
	}
	return nil, usagef("--versioning %q: give on or off", f.Value)
}

func publicMode(f *pflag.Flag) (*publicaccess.Mode, error) {
	if !f.Changed {
		return nil, nil
	}
	mode, err := publicaccess.ParseMode(units.Choice(f.Value.String()))
	if err != nil {
		return nil, usagef("--public: %w", err)
	}
	return &mode, nil
}

// expiryDays returns 0 for off.
func expiryDays(f *pflag.Flag) (int, error) {
	const day = 24 * time.Hour
	text := f.Value.String()
	if units.IsOff(text) {
		return 0, nil
	}
	if _, err := strconv.Atoi(text); err == nil {
		text += "d"
	}
	period, err := units.ParseDuration(text)
	if err != nil || period < day || period%day != 0 {
		return 0, usagef("--%s %q: give a number of whole days, such as 30d, or off", f.Name, f.Value)
	}
	return int(period / day), nil
}
