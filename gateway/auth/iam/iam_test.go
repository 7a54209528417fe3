package iam

import "testing"

func TestDirectory(t *testing.T) {
	d := NewDirectory([]User{{Account{AccessKey: "AK", CanonicalID: "id"}, "secret"}})
	if s, ok := d.Secret("AK"); !ok || s != "secret" {
		t.Fatal("the secret is not found")
	}
	if _, ok := d.Secret("ak"); ok {
		t.Fatal("access keys have letter case")
	}
	if a := d.ByKey("AK"); a == nil || a != d.ByID("id") {
		t.Fatal("the account is not found")
	}
	if d.ByKey("none") != nil || d.ByID("none") != nil {
		t.Fatal("an unknown account is found")
	}
}
