package iam

import "testing"

func TestDecide(t *testing.T) {
	alice, bob, root := &Account{CanonicalID: "alice"}, &Account{CanonicalID: "bob"}, &Account{CanonicalID: "root", Root: true}
	hers := &Bucket{Name: "b", Owner: "alice"}
	for _, c := range []struct {
		name   string
		who    *Account
		action Action
		bucket *Bucket
		by     Layer
	}{
		{"the owner reads", alice, GetObject, hers, ByOwner},
		{"the owner writes", alice, PutObject, hers, ByOwner},
		{"another does not read", bob, GetObject, hers, ByNobody},
		{"root is only another", root, GetObject, hers, ByNobody},
		{"anonymous", Anonymous, GetObject, hers, ByNobody},
		{"anonymous owns nothing", Anonymous, GetObject, &Bucket{Name: "b", Owner: Anonymous.CanonicalID}, ByNobody},
		{"anonymous lists no buckets", Anonymous, ListAllMyBuckets, nil, ByNobody},
		{"anonymous makes no buckets", Anonymous, CreateBucket, nil, ByNobody},
		{"anyone lists its own buckets", bob, ListAllMyBuckets, nil, ByAccount},
		{"anyone makes buckets", bob, CreateBucket, nil, ByAccount},
		{"nothing else without a bucket", bob, PutObject, nil, ByNobody},
		{"no action", alice, "", hers, ByNobody},
		{"a bucket without owner belongs to nobody", &Account{}, GetObject, &Bucket{Name: "b"}, ByNobody},
		{"the server looks for buckets", Service, ListBucket, hers, ByService},
		{"the server reads no objects", Service, GetObject, hers, ByNobody},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := Decide(&Request{Who: c.who, Action: c.action, Bucket: c.bucket, Key: "k"})
			if got != (Decision{Allowed: c.by != ByNobody, By: c.by}) {
				t.Fatalf("got %+v", got)
			}
		})
	}
}

// An account can read its object in another account's bucket and set its ACL. The bucket's owner
// can delete the object, but needs a grant to read it.
func TestDecideOnObjectOfAnotherAccount(t *testing.T) {
	alice, bob, carol := &Account{CanonicalID: "alice"}, &Account{CanonicalID: "bob"}, &Account{CanonicalID: "carol"}
	toAlice := &ACL{Grants: []Grant{{Permission: FullControl}, {ID: "alice", Permission: Read}}}
	for _, c := range []struct {
		who    *Account
		action Action
		acl    *ACL
		by     Layer
	}{
		{bob, GetObject, nil, ByOwner}, {bob, PutObjectACL, nil, ByOwner}, {bob, GetObjectAttributes, nil, ByOwner},
		{bob, DeleteObject, nil, ByNobody}, {bob, PutObject, nil, ByNobody}, {bob, PutObjectTagging, nil, ByNobody},
		{alice, GetObject, nil, ByNobody}, {alice, PutObjectACL, nil, ByNobody}, {alice, DeleteObject, nil, ByOwner},
		{alice, GetObject, toAlice, ByACL}, {alice, GetObjectACL, toAlice, ByNobody}, {carol, GetObject, toAlice, ByNobody},
	} {
		got := Decide(&Request{Who: c.who, Action: c.action, Bucket: &Bucket{Name: "b", Owner: "alice"}, Key: "k", Owner: "bob", ACL: c.acl})
		if got.Allowed != (c.by != ByNobody) || got.Allowed && got.By != c.by || got.Denied {
			t.Errorf("%s, %s: got %+v", c.who.CanonicalID, c.action, got)
		}
	}
}

// A key that was removed during a request allows nothing more, even if it belonged to root.
func TestRemovedCallerIsDenied(t *testing.T) {
	gone := &Account{CanonicalID: "alice", Root: true, Stored: NewStored(&Rights{Root: true, Gone: true})}
	if d := Decide(&Request{Who: gone, Action: GetObject, Bucket: &Bucket{Name: "b", Owner: "alice"}, Key: "k"}); d.Allowed || gone.Operator() {
		t.Fatalf("got %+v", d)
	}
}
