package identity

import (
	"minikv/gateway/kms"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// MasterKey describes an SSE-KMS key in API responses. No action deletes a key, because the objects
// that it encrypts would become unreadable.
type MasterKey struct {
	KeyId, Name, Arn string
	Description      string `json:",omitempty"`
	Enabled          bool
	CreationDate     Time
}

func (d *Draft) masterARN(id string) string {
	return kms.ARN(d.dir.region, d.ask.Who.AccountID, "key", id)
}

func (d *Draft) masterOf(row *metapb.IdentityRow) *MasterKey {
	return &MasterKey{row.Id, row.Name, d.masterARN(row.Id), row.Description, !row.Disabled, Time(row.CreatedMs)}
}

// findMasterKey finds a KMS key by its ID, name or ARN, and authorizes the action on it.
func (d *Draft) findMasterKey(name string) (*metapb.IdentityRow, error) {
	name = kms.KeyName(name)
	rows, err := d.ByID(name)
	if err != nil {
		return nil, err
	}
	var row *metapb.IdentityRow
	if len(rows) > 0 && rows[0].Kind == object.KindMaster {
		row = rows[0]
	} else if row, err = d.Named(object.KindMaster, name); err != nil {
		return nil, err
	}
	id := name
	if row != nil {
		id = row.Id
	}
	if err := d.authorizeRow(row, d.masterARN(id)); err != nil {
		return nil, err
	}
	if row == nil {
		return nil, fail(NoSuchEntity, "The key %s does not exist.", name)
	}
	return row, nil
}

type masterRequest struct{ KeyId string }

type masterAnswer struct{ KeyMetadata *MasterKey }

func setMasterDisabled(disabled bool) func(*Draft, *masterRequest) (any, error) {
	return func(d *Draft, q *masterRequest) (any, error) {
		row, err := d.findMasterKey(q.KeyId)
		if err != nil {
			return nil, err
		}
		row.Disabled = disabled
		return nil, d.putMaster(row)
	}
}

func (d *Draft) putMaster(row *metapb.IdentityRow) error {
	d.Put(row)
	return nil
}

var kmsActions = []Verb{
	newAction("CreateKey", func(d *Draft, q *struct {
		Name, Description string `size:"label"`
	}) (any, error) {
		if err := checkName("Name", q.Name, longNameMax); err != nil {
			return nil, err
		}
		old, err := d.Named(object.KindMaster, q.Name)
		if err != nil {
			return nil, err
		}
		if err := d.May(d.masterARN("*")); err != nil {
			return nil, err
		}
		if old != nil {
			return nil, fail(EntityAlreadyExists, "A key with name %s already exists.", old.Name)
		}
		row := &metapb.IdentityRow{Id: newID("KMS"), Kind: object.KindMaster, Name: q.Name, Description: q.Description, CreatedMs: now()}
		return masterAnswer{d.masterOf(row)}, d.putMaster(row)
	}),
	newAction("DescribeKey", func(d *Draft, q *masterRequest) (any, error) {
		row, err := d.findMasterKey(q.KeyId)
		if err != nil {
			return nil, err
		}
		return masterAnswer{d.masterOf(row)}, nil
	}),
	newListing("ListKeys", func(d *Draft, _ *struct{}) (any, error) {
		all := []*MasterKey{}
		for after := ""; ; {
			rows, more, err := d.Page(object.KindMaster, after, pageMax)
			if err != nil {
				return nil, err
			}
			for _, row := range rows {
				all, after = append(all, d.masterOf(row)), row.Name
			}
			if !more {
				break
			}
		}
		return struct{ Keys []*MasterKey }{all}, d.May(d.masterARN("*"))
	}),
	newAction("EnableKey", setMasterDisabled(false)),
	newAction("DisableKey", setMasterDisabled(true)),
}
