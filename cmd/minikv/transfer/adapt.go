package transfer

// This file translates individual bucket settings for the target. It also has the interim forms of
// the settings that are written before the objects.

import "context"

func versioningDocument(status string) string {
	return document("VersioningConfiguration", leaf("Status", status))
}

// adaptVersioning reduces a versioning configuration to its status. Anything else, such as MFA
// delete or MinIO's excluded prefixes, is specific to the source and is reported as lost.
func (r *run) adaptVersioning(_ context.Context, _ *pair, text string) (adapted, lost string) {
	doc := parseXML(text)
	if rest := without("Status")(doc); canonicalXML(rest.document()) != "" {
		lost = "only the status of the versioning configuration is copied, not " + rest.inner()
	}
	if status := doc.child("Status").Text; status == "Enabled" || status == "Suspended" {
		adapted = versioningDocument(status)
	}
	return adapted, lost
}

// earlyVersioning returns the versioning configuration to use while objects are copied. With
// Options.Versions it enables versioning even if the source has suspended it, so that older
// versions can be copied.
func (r *run) earlyVersioning(text string) string {
	if r.Versions {
		return versioningDocument("Enabled")
	}
	return text
}

// earlyAccessBlock returns the public access block to use while objects are copied. It turns off
// BlockPublicAcls and BlockPublicPolicy, so that the source's policy and ACLs can still be written,
// and keeps the other restrictions.
func earlyAccessBlock(_ *run, text string) string {
	doc := parseXML(text)
	if doc.child("BlockPublicAcls").Text != "true" && doc.child("BlockPublicPolicy").Text != "true" {
		return text
	}
	doc.child("BlockPublicAcls").Text, doc.child("BlockPublicPolicy").Text = "false", "false"
	return doc.document()
}

// adaptLogging replaces the bucket that receives access logs with its name in the target, if the
// run copies that bucket too.
func (r *run) adaptLogging(_ context.Context, _ *pair, text string) (adapted, lost string) {
	doc := parseXML(text)
	bucket := doc.child("LoggingEnabled").child("TargetBucket")
	for _, p := range r.buckets() {
		if p.from == bucket.Text {
			bucket.Text = p.to
			break
		}
	}
	return doc.document(), ""
}
