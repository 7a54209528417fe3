package transfer

// How single settings are translated for the target, and what of them precedes the objects.

import "context"

func versioningDocument(status string) string {
	return document("VersioningConfiguration", leaf("Status", status))
}

// adaptVersioning keeps the status. MFA delete and MinIO's excluded prefixes exist only there.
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

// earlyVersioning keeps versioning on until the older versions of a suspended bucket are copied.
func (r *run) earlyVersioning(text string) string {
	if r.Versions {
		return versioningDocument("Enabled")
	}
	return text
}

// earlyAccessBlock closes the bucket, but still lets the source's policy and ACLs be written.
func earlyAccessBlock(_ *run, text string) string {
	doc := parseXML(text)
	if doc.child("BlockPublicAcls").Text != "true" && doc.child("BlockPublicPolicy").Text != "true" {
		return text
	}
	doc.child("BlockPublicAcls").Text, doc.child("BlockPublicPolicy").Text = "false", "false"
	return doc.document()
}

// adaptLogging sends the logs to the copy of the source's log bucket.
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
