package config

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"minikv/internal/storage/backuprepo"
	"minikv/internal/storage/backuprepo/target"
	"minikv/internal/units"
)

// Backup holds the settings of the backups to a repository.
type Backup struct {
	To           target.Location
	PasswordFile string
	Every        time.Duration // 0 if backups are made only on request
	Keep         backuprepo.Retention
	Lock         time.Duration // 0 without object lock
	Limit        int64

	AccessKey, SecretKey, CA string
}

// On reports whether a repository is configured.
func (b *Backup) On() bool { return b.To != target.Location{} }

// Access returns the credentials of the repository's server.
func (b *Backup) Access() target.Access {
	return target.Access{AccessKey: b.AccessKey, SecretKey: b.SecretKey, CA: b.CA}
}

const backupPeriodMax = 366 * 24 * time.Hour

var backupSettings = []*setting{
	{key: "backup.to", typ: "string", def: "", group: groupBackup, allowed: "a directory, or https://HOST/BUCKET/PREFIX",
		usage: "repository for backups of the whole store; minikv repo init creates it",
		set:   fieldSetter(func(c *Config) *target.Location { return &c.Backup.To }, parseBackupTarget)},
	{key: "backup.password-file", typ: "path", def: "", group: groupBackup, allowed: "a path",
		usage: "file with the passphrase that encrypts the repository",
		set:   fieldSetter(func(c *Config) *string { return &c.Backup.PasswordFile }, anyText)},
	{key: "backup.every", typ: "duration", def: "24h", group: groupBackup, allowed: "off, or a duration from 1s to 366d",
		usage: "time between two backups; with off, only minikv repo backup makes them",
		set:   fieldSetter(func(c *Config) *time.Duration { return &c.Backup.Every }, parseBackupPeriod)},
	{key: "backup.keep", typ: "list", def: "last=7,daily=7,weekly=4,monthly=6", group: groupBackup,
		allowed: "last, daily, weekly, monthly and yearly, each with a number up to 1000",
		usage:   "how many backups are retained: the last ones, and the newest complete one of each day, week, month and year",
		set:     fieldSetter(func(c *Config) *backuprepo.Retention { return &c.Backup.Keep }, withReason(backuprepo.ParseRetention))},
	{key: "backup.lock", typ: "duration", def: "off", group: groupBackup, allowed: "off, or a duration from 1s to 366d",
		usage: "how long object lock protects each backup; nobody can delete its files for up to twice that time",
		set:   fieldSetter(func(c *Config) *time.Duration { return &c.Backup.Lock }, parseBackupPeriod)},
	{key: "backup.limit", typ: "size", def: "0", group: groupBackup, allowed: "a size from 0 to 1TiB",
		usage: "bandwidth limit of a backup, in bytes per second; 0 means no limit",
		set:   fieldSetter(func(c *Config) *int64 { return &c.Backup.Limit }, sizeIn(0, 1<<40, false))},
	{key: "backup.access-key", typ: "string", def: "", group: groupBackup, secret: true, allowed: "any text",
		usage: "access key for the S3 server of backup.to",
		set:   fieldSetter(func(c *Config) *string { return &c.Backup.AccessKey }, anyText)},
	{key: "backup.secret-key", typ: "string", def: "", group: groupBackup, secret: true, allowed: "any text",
		usage: "secret key of backup.access-key",
		set:   fieldSetter(func(c *Config) *string { return &c.Backup.SecretKey }, anyText)},
	{key: "backup.ca", typ: "path", def: "", group: groupBackup, allowed: "a path",
		usage: "PEM file, or directory of PEM files, with additional CAs for the S3 server of backup.to",
		set:   fieldSetter(func(c *Config) *string { return &c.Backup.CA }, anyText)},
}

func init() {
	at := slices.IndexFunc(settings, func(s *setting) bool { return s.group == groupEncryption })
	settings = slices.Insert(settings, at, backupSettings...)
}

// withReason returns a parser whose errors are shown as the reason for refusing a value.
func withReason[T any](parse func(string) (T, error)) func(string) (T, error) {
	return func(s string) (T, error) {
		v, err := parse(s)
		if err != nil {
			err = reason(err.Error())
		}
		return v, err
	}
}

func parseBackupTarget(s string) (target.Location, error) {
	if s == "" || units.IsOff(s) {
		return target.Location{}, nil
	}
	return withReason(target.Parse)(s)
}

func parseBackupPeriod(s string) (time.Duration, error) {
	if units.IsOff(s) {
		return 0, nil
	}
	return durationIn(time.Second, backupPeriodMax)(s)
}

func (c *Config) validateBackup() error {
	switch b := &c.Backup; {
	case !b.On():
		if b.PasswordFile != "" || b.Lock != 0 || b.AccessKey != "" {
			c.warn("backup.to is not set, so the other backup settings have no effect, and no backups are made")
		}
	case b.PasswordFile == "":
		return errors.New("backup.password-file: it is required with backup.to; allowed: a file with a passphrase")
	case b.To.Server != "" && (b.AccessKey == "" || b.SecretKey == ""):
		return errors.New("backup.to: an S3 server needs MINIKV_BACKUP_ACCESS_KEY and MINIKV_BACKUP_SECRET_KEY, or the same settings in the configuration file")
	case b.Lock != 0 && b.To.Server == "":
		return errors.New("backup.lock: a directory has no object lock; allowed: off, or an S3 bucket in backup.to")
	case b.Lock != 0 && b.Lock < b.Every:
		return fmt.Errorf("backup.lock: with %v, no backup is protected for a part of each backup.every; allowed: at least %v", b.Lock, b.Every)
	}
	return nil
}
