package kms

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"minikv/internal/errs"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// rewrapPage is the number of data keys that Rewrap reads with one query and stores with one
// command.
const rewrapPage = 100

// Rewrap re-encrypts each data key that the Vault protects with the newest version of the same
// Vault key, so that older versions can be retired. It calls decrypt and encrypt, so it needs no
// Vault permissions beyond those for objects. A failure with one Vault key does not stop the
// others; the error names the keys that failed.
func (k *Keys) Rewrap(ctx context.Context) error {
	failed := map[string]error{}
	if err := k.rewrapAll(ctx, failed); err != nil {
		return fmt.Errorf("the data keys of the Vault were not re-encrypted: %s", errs.Plain(err))
	}
	if len(failed) == 0 {
		return nil
	}
	names := slices.Sorted(maps.Keys(failed))
	return fmt.Errorf("data keys of these keys of the Vault were not re-encrypted: %s (%s)", strings.Join(names, ", "), errs.Plain(failed[names[0]]))
}

// rewrapAll re-encrypts the data keys page by page. It records the errors of Vault keys in failed,
// by name, and returns only errors of the metadata.
func (k *Keys) rewrapAll(ctx context.Context, failed map[string]error) error {
	var after []byte
	for {
		rows, err := k.read(ctx, &metapb.DataKeysQuery{Limit: rewrapPage, After: after})
		if err != nil {
			return err
		}
		if err := k.rewrapRows(ctx, rows, failed); err != nil {
			return err
		}
		if len(rows) < rewrapPage {
			return nil
		}
		after = rows[len(rows)-1].Id
	}
}

func (k *Keys) rewrapRows(ctx context.Context, rows []*metapb.DataKeyRow, failed map[string]error) error {
	cmd := new(metapb.Reseal)
	for _, row := range rows {
		name := KeyName(row.Master)
		ofVault := row.Ring == 0
		givenUp := failed[name] != nil && !errors.Is(failed[name], errRetired)
		if !ofVault || givenUp {
			continue
		}
		wrapped, err := k.rewrapRow(ctx, name, row)
		if err != nil {
			failed[name] = err
			continue
		}
		cmd.DataKeys = append(cmd.DataKeys, &metapb.ResealedDataKey{Id: row.Id, Was: row.Sealed, Sealed: wrapped})
	}
	if len(cmd.DataKeys) == 0 {
		return nil
	}
	_, err := k.meta.Do(object.WithCaller(ctx, nil), &metapb.Command{Op: &metapb.Command_Reseal{Reseal: cmd}})
	return err
}

// rewrapRow returns the data key of row, encrypted with the newest version of the Vault key name.
func (k *Keys) rewrapRow(ctx context.Context, name string, row *metapb.DataKeyRow) ([]byte, error) {
	secret, err := k.decryptDataKey(ctx, row)
	if err != nil {
		return nil, err
	}
	wrapped, err := k.opt.Vault.Encrypt(ctx, name, secret)
	if err != nil {
		return nil, err
	}
	if len(wrapped) == 0 {
		return nil, errors.New("the Vault answered without a ciphertext")
	}
	return wrapped, nil
}
