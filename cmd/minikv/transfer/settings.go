package transfer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"minikv/internal/client/s3client"
)

// phase is the stage of a transfer, which determines the settings that syncSettings writes.
type phase int

const (
	// beforeObjects writes only the settings that have setting.early, and those that an earlier run
	// has already written.
	beforeObjects phase = iota
	// beforeOrigin precedes a read-through migration. It writes all settings except those with
	// setting.afterReadThrough.
	beforeOrigin
	afterObjects // writes all settings
)

// prepare creates the target bucket if it is missing, loads its record, and writes the settings
// that precede the objects. If the bucket was missing or completely empty, this source owns its
// settings from then on.
func (r *run) prepare(ctx context.Context, p *pair) error {
	p.source = sourceID(r.from, p.from)
	p.sourceLocks, p.targetLocks = true, true // until the settings show otherwise
	from, ok := r.from.(settingSource)
	to, both := r.to.(propertyStore)
	if !ok || !both {
		if r.readOnly() {
			return nil
		}
		return r.to.Make(ctx, p.to, Bucket{Versions: r.Versions})
	}
	if server, ok := r.from.(*S3); ok {
		if err := server.headBucket(ctx, p.from); err != nil {
			return err
		}
	}
	_, err := firstOf(r.to.List(ctx, p.to, p.prefix, false))
	p.absent = s3client.Code(err) == "NoSuchBucket" || errors.Is(err, fs.ErrNotExist)
	if err != nil && !p.absent {
		return err
	}
	if p.record, err = r.recordOf(ctx, to, p); err != nil || r.readOnly() {
		return err
	}
	if _, folder := r.to.(*Folder); p.absent || folder {
		lock, _ := from.setting(ctx, p.from, propertyNamed(propertyLock)) // If this fails, syncSettings reports the error.
		if err := r.to.Make(ctx, p.to, Bucket{Lock: lock != ""}); err != nil {
			return err
		}
	}
	// Only export writes the settings of a folder, so the current source always owns them.
	if _, folder := r.to.(*Folder); p.record.source == "" || folder {
		if err := r.adopt(ctx, to, p); err != nil {
			return err
		}
	}
	isNewFromMinIOServer := p.absent && isMinIO(r.from) && !isDrives(r.from) && isMinikv(r.to)
	p.absent = false
	if isNewFromMinIOServer {
		if err := r.ignorePublicACLs(ctx, p); err != nil && !isRefusal(err) {
			return err
		}
	}
	if err := r.syncSettings(ctx, p, beforeObjects); err != nil {
		return err
	}
	if r.Versions && p.sourceVersions && p.targetUnversioned {
		return errors.New("it keeps no versions: turn them on there, or leave out --versions")
	}
	return nil
}

// recordOf loads the record of a target bucket, which several sources may share.
func (r *run) recordOf(ctx context.Context, to propertyStore, p *pair) (*record, error) {
	for _, other := range r.buckets() {
		if other.to == p.to && other.record != nil {
			return other.record, nil
		}
	}
	if p.absent {
		return parseRecord(nil), nil
	}
	text, err := to.loadRecord(ctx, p.to)
	return parseRecord(text), err
}

// adopt makes this source the owner of the target bucket's settings, unless the bucket is on a
// server and is already in use.
func (r *run) adopt(ctx context.Context, to propertyStore, p *pair) error {
	if _, folder := r.to.(*Folder); !p.absent && !folder {
		versioning, err := to.setting(ctx, p.to, propertyNamed(propertyVersioning))
		first, err := firstOf(r.to.List(ctx, p.to, "", versioning != "" || err != nil))
		if isRefusal(err) || first.Key != "" {
			return nil
		}
		if err != nil {
			return err
		}
	}
	p.record.source, p.record.dirty = p.source, p.record.source != p.source
	for _, prop := range properties {
		if prop.setting == nil || !p.absent || r.skipsSetting(p, prop) {
			continue
		}
		// The settings of a new bucket are the server's defaults and not a user's choice, so they may be
		// replaced.
		if text, err := to.setting(ctx, p.to, prop); err == nil && text != "" {
			p.record.settings[prop.name] = appliedSetting{Here: digest(prop.setting.canonicalize(text))}
		}
	}
	return nil
}

// textOf returns the setting's part of the subresource's document, or "" if it has none.
func (s *setting) textOf(doc *element) string {
	if s.extract != nil {
		doc = s.extract(doc)
	}
	if doc == nil || len(doc.Children) == 0 {
		return ""
	}
	return doc.document()
}

// canonicalize returns the form of a document that is used for comparisons.
func (s *setting) canonicalize(text string) string {
	if s.canonical != nil && text != "" {
		return s.canonical(text)
	}
	return canonicalXML(text)
}

// syncSettings compares all settings of a bucket, writes those that it is allowed to, and reports
// the other differences as losses.
func (r *run) syncSettings(ctx context.Context, p *pair, when phase) error {
	from, ok := r.from.(settingSource)
	to, both := r.to.(propertyStore)
	f, folder := r.from.(*Folder)
	plainFolder := folder && f.plain
	if !ok || !both || plainFolder {
		return nil
	}
	defer r.flushRecord(ctx, p)
	// One setting can block another, so there are up to two rounds. The second round writes a public
	// access block that refuses public policies, and retries the settings that the target refused.
	for round := range 2 {
		p.settingLosses.reset()
		p.postponed.reset()
		again := false
		for _, prop := range properties {
			if prop.setting == nil || r.skipsSetting(p, prop) {
				continue
			}
			s := &settingSync{run: r, p: p, prop: prop, when: when, to: to}
			if prop.name == propertyAccessBlock && round == 0 && !r.readOnly() {
				s.when = beforeObjects
			}
			if err := s.sync(ctx, from); err != nil {
				return fmt.Errorf("%s: %w", prop.title, err)
			}
			s.updatePair()
			if s.interim && when == beforeObjects {
				p.settled = false
			}
			finalFormDue := s.interim && when != beforeObjects
			again = again || s.wrote || finalFormDue
		}
		if !again {
			break
		}
	}
	return nil
}

// settingSync synchronizes one setting of one bucket.
type settingSync struct {
	*run
	p    *pair
	prop *property
	when phase
	to   propertyStore

	// want is the source's document, adapted for the target. have is the target's document.
	want, have             string
	wantUnread, haveUnread bool
	wrote, interim         bool
}

func (s *settingSync) addLoss(reason string) { s.p.settingLosses.add(s.prop.name, "", reason) }

// sync reads the setting on both sides. It writes the source's document only if this source owns
// the target's setting and nobody has changed it since. It reports other differences as losses.
func (s *settingSync) sync(ctx context.Context, from settingSource) error {
	if err := s.readSource(ctx, from); err != nil {
		return err
	}
	// updatePair needs the target's document even if the source's is unreadable.
	if err := s.readTarget(ctx); err != nil {
		return err
	}
	if s.wantUnread || s.haveUnread {
		return nil
	}
	want, due := s.documentForPhase()
	if !due {
		return nil
	}
	return s.resolve(ctx, want)
}

// readSource sets s.want to the source's document, adapted for the target. A refused read is
// reported, and is not an error.
func (s *settingSync) readSource(ctx context.Context, from settingSource) (err error) {
	p := s.p
	prop, of := s.prop, s.prop.setting
	if s.want, err = from.setting(ctx, p.from, prop); isRefusal(err) {
		s.wantUnread = true
		if of.admin {
			s.note("%s of a bucket, if it has one, is not copied: only an administrator of the source can read it", prop.title)
		} else {
			s.addLoss(unreadableReason(prop, "source", err))
		}
	} else if err != nil {
		return err
	}
	if s.want != "" && of.adapt != nil {
		var lost string
		if s.want, lost = of.adapt(s.run, ctx, p, s.want); lost != "" {
			s.addLoss(lost)
		}
	}
	return nil
}

// readTarget sets s.have to the target's document. A refused read is a loss only if the source has
// the setting, or had it when it was last copied.
func (s *settingSync) readTarget(ctx context.Context) (err error) {
	if s.p.absent {
		return nil
	}
	s.have, err = s.to.setting(ctx, s.p.to, s.prop)
	if !isRefusal(err) {
		return err
	}
	s.haveUnread = true
	matters := s.want != "" || s.p.record.settings[s.prop.name].Want != ""
	if matters && !s.wantUnread {
		s.addLoss(unreadableReason(s.prop, "target", err))
	}
	return nil
}

// documentForPhase returns the document that the target should have in this phase. A new setting
// could refuse, lock or expire the copies, so it may get an interim form, or not be due yet.
func (s *settingSync) documentForPhase() (want string, due bool) {
	p := s.p
	prop, of := s.prop, s.prop.setting
	last := p.record.settings[prop.name]
	established := last.Want != "" && !last.Interim
	if s.want == "" || established || of.canonicalize(s.want) == of.canonicalize(s.have) {
		return s.want, true
	}
	switch {
	case s.when == beforeObjects && of.early != nil:
		want = of.early(s.run, s.want)
		s.interim = want != s.want
		return want, true
	case s.when == beforeOrigin && of.afterReadThrough:
		p.postponed.add(prop.name, "", prop.title+" is copied after the objects: repeat minikv import --read-through")
		return "", false
	// The copies have their original times, so they could expire before the next run compares them.
	case p.unfinished && prop.name == propertyLifecycle:
		s.note("%s: the lifecycle rules are not set until all keys are copied or their losses are accepted", p.to)
		return "", false
	case s.when == beforeObjects:
		p.settled = false
		return "", false
	}
	return s.want, true
}

// resolve writes want if it differs from the target's document, this source owns the bucket's
// settings, and nobody else has set or changed this one. It reports other differences.
func (s *settingSync) resolve(ctx context.Context, want string) error {
	p := s.p
	prop, of := s.prop, s.prop.setting
	last, created := p.record.settings[prop.name] // what a transfer last wrote, if any did
	wanted, has := digest(of.canonicalize(want)), digest(of.canonicalize(s.have))
	owned := p.record.source == p.source
	switch {
	case wanted == has: // Update the record, but do not claim a setting that somebody else has made.
		if created && owned && last.Here == has && !s.readOnly() {
			s.remember(appliedSetting{wanted, has, s.interim})
		}
	case wanted == "" && (last.Want == "" || !owned): // The source has no setting that could be lost.
		if !s.interim && (prop.name == propertyPolicy || prop.name == propertyBucketACL) {
			s.note("%s: %s of the target stays; the source has none", p.to, strings.TrimPrefix(prop.title, "the "))
		}
	case p.absent && s.DryRun && isDrives(s.from): // Report only what the real run would lose.
		if of.obstacle != nil && of.obstacle(s.run, p, want) != "" {
			s.addLoss(of.obstacle(s.run, p, want))
		}
	case p.absent:
		s.addLoss(differsReason(prop, ""))
	case has != "" && (!owned || !created):
		s.addLoss(differsReason(prop, "; the target's own setting is never overwritten"))
	case !owned:
		s.addLoss(differsReason(prop, "; the target bucket was in use before, so its settings are left alone"))
	case created && last.Here != has:
		s.addLoss(differsReason(prop, "; somebody changed the target's setting, so it is not overwritten"))
	default:
		return s.write(ctx, want)
	}
	return nil
}

func (s *settingSync) remember(a appliedSetting) {
	if rec := s.p.record; rec.settings[s.prop.name] != a {
		rec.settings[s.prop.name], rec.dirty = a, true
	}
}

// write stores a document at the target, and reads it back.
func (s *settingSync) write(ctx context.Context, want string) error {
	p := s.p
	prop, of := s.prop, s.prop.setting
	if _, server := s.to.(*S3); server && want != "" && of.obstacle != nil {
		if reason := of.obstacle(s.run, p, want); reason != "" {
			s.addLoss(reason)
			return nil
		}
	}
	wanted := digest(of.canonicalize(want))
	if partial, ok := p.partial[prop.name]; ok && partial.want == wanted {
		s.addLoss(partial.reason)
		return nil
	}
	if s.readOnly() {
		s.addLoss(differsReason(prop, ""))
		return nil
	}
	// An interrupt must not come between writing the setting and recording it.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), settingTimeout)
	defer cancel()
	reason := "the target stores only a part of " + prop.title
	err := s.to.configure(ctx, p.to, prop, want)
	if isRefusal(err) && of.rules && want != "" {
		reason, err = s.writeRules(ctx, parseXML(want), err)
	}
	if isRefusal(err) {
		s.addLoss(refusedReason(prop, err))
		return nil
	}
	if err != nil {
		return err
	}
	if s.have, err = s.readBack(ctx, want); err != nil {
		return err
	}
	s.wrote = true
	s.remember(appliedSetting{wanted, digest(of.canonicalize(s.have)), s.interim})
	if want != "" && of.canonicalize(s.have) != of.canonicalize(want) {
		if p.partial == nil {
			p.partial = map[string]partialSetting{}
		}
		p.partial[prop.name] = partialSetting{wanted, reason}
		s.addLoss(reason)
	}
	return nil
}

// readBack returns the document that the target has stored after a write. It retries on AWS, which
// may briefly return the old document.
func (s *settingSync) readBack(ctx context.Context, want string) (string, error) {
	of := s.prop.setting
	for attempt := 1; ; attempt++ {
		have, err := s.to.setting(ctx, s.p.to, s.prop)
		if isRefusal(err) { // The policy that was just written may deny the read.
			return want, nil
		}
		if err != nil {
			return have, err
		}
		server, ok := s.to.(*S3)
		mayBeStale := ok && server.client.IsAWS() && of.canonicalize(have) == of.canonicalize(s.have)
		if !mayBeStale || attempt == 7 || !s3client.Pause(ctx, attempt) {
			return have, nil
		}
	}
}

// writeRules retries a refused document rule by rule, and keeps the rules that the target accepts.
// The returned reason lists the refused rules.
func (s *settingSync) writeRules(ctx context.Context, doc *element, refusal error) (reason string, err error) {
	taken, left := without("Rule")(doc), []string(nil)
	base := len(taken.Children)
	for i, rule := range doc.Children {
		if rule.name() != "Rule" {
			continue
		}
		taken.Children = append(taken.Children, rule)
		err := s.to.configure(ctx, s.p.to, s.prop, taken.document())
		if isRefusal(err) {
			taken.Children = taken.Children[:len(taken.Children)-1]
			left = append(left, fmt.Sprintf("rule %d, id %q: %s", i+1, rule.child("ID").Text, Plain(err)))
		} else if err != nil {
			return "", err
		}
	}
	// No rule was accepted, so remove the target's old rules, which the source no longer has.
	if len(taken.Children) == base && s.have != "" {
		if err := s.to.configure(ctx, s.p.to, s.prop, ""); err != nil {
			return "", errors.Join(refusal, err)
		}
	}
	return fmt.Sprintf("the target refuses %d of %s: %s", len(left), s.prop.title, strings.Join(left, "; ")), nil
}

// updatePair stores in the pair those facts about this setting on which the handling of objects and
// of later settings depends.
func (s *settingSync) updatePair() {
	_, server := s.to.(*S3)
	// An unreadable setting may exist, so versions, locks and restrictions are then assumed.
	switch p := s.p; s.prop.name {
	case propertyVersioning:
		p.sourceVersions = s.want != ""
		p.mayHaveVersions = s.want != "" || s.wantUnread
		status := parseXML(s.have).child("Status").Text
		p.targetUnversioned = server && !s.haveUnread && status != "Enabled" && canonicalXML(s.have) != canonicalXML(s.want)
		p.targetSuspended = status == "Suspended"
		p.ownsVersioning = p.record.source == p.source && p.record.settings[propertyVersioning].Here == digest(canonicalXML(s.have))
	case propertyDefaultEncryption:
		p.defaultsToKMS = strings.Contains(s.want, algorithmKMS)
	case propertyLock:
		p.sourceLocks = s.want != "" || s.wantUnread
		p.targetLocks = s.have != "" || s.haveUnread || !server
	case propertyAccessBlock:
		p.lacksBlock = false
		for _, name := range []string{"RestrictPublicBuckets", "IgnorePublicAcls"} {
			if (s.mayBeHidden() || parseXML(s.want).child(name).Text == "true") && parseXML(s.have).child(name).Text != "true" {
				p.lacksBlock = true
			}
		}
	case propertyPolicy:
		denyNotCopied := hasDeny(s.want) && canonicalPolicy(s.want) != canonicalPolicy(s.have)
		p.lacksDeny = s.mayBeHidden() || denyNotCopied
	}
}

// mayBeHidden reports whether the source may have the setting although none was read.
func (s *settingSync) mayBeHidden() bool {
	from, server := s.from.(*S3)
	return s.wantUnread || (server && from.bucket(s.p.from).Refused(s3client.Setting, s.prop.setting.query))
}
