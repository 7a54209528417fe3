package identity

import (
	"slices"
	"strings"

	"minikv/gateway/auth/oidc"
	"minikv/internal/object"
	"minikv/proto/metapb"
)

// These constants limit the client IDs, the thumbprints and the URL length of an OpenID Connect
// provider.
const (
	clientIDsMax   = 100
	thumbprintsMax = 5
	issuerMax      = 255
)

func (d *Draft) providerARN(issuer string) string { return providerARN(d.ask.Who.AccountID, issuer) }

func providerARN(digits, issuer string) string {
	return "arn:aws:iam::" + digits + ":oidc-provider/" + issuer
}

// findProvider finds an OpenID Connect provider by its ARN, and authorizes the action on it.
func (d *Draft) findProvider(arn string) (*metapb.IdentityRow, error) {
	issuer, ok := strings.CutPrefix(arn, d.providerARN(""))
	if !ok || issuer == "" {
		return nil, fail(InvalidInput, "ARN %s is not valid.", arn)
	}
	row, err := d.Named(object.KindProvider, issuer)
	if err != nil {
		return nil, err
	}
	if row != nil {
		arn = d.providerARN(row.Name) // policies match the stored spelling, not the request's
	}
	if err := d.authorizeRow(row, arn); err != nil {
		return nil, err
	}
	if row == nil {
		return nil, fail(NoSuchEntity, "OpenIDConnect Provider not found for arn %s", arn)
	}
	return row, nil
}

type providerRequest struct {
	OpenIDConnectProviderArn, ClientID string
	ThumbprintList                     []string
}

var providerActions = []Verb{
	newAction("CreateOpenIDConnectProvider", func(d *Draft, q *struct {
		Url                          string
		ClientIDList, ThumbprintList []string
		Tags                         []Tag
	}) (any, error) {
		scheme, issuer, _ := strings.Cut(q.Url, "://")
		if err := oidc.CheckURL(q.Url); err != nil || strings.ContainsAny(issuer, "?#") || len(q.Url) > issuerMax {
			return nil, fail(ValidationError, "Invalid Open ID Connect Provider URL: it must begin with https://, have no query, and equal the iss claim of the tokens.")
		}
		if len(q.ClientIDList) > clientIDsMax || len(q.ThumbprintList) > thumbprintsMax {
			return nil, fail(LimitExceeded, "A provider has at most %d client ids and %d thumbprints.", clientIDsMax, thumbprintsMax)
		}
		old, err := d.Named(object.KindProvider, issuer)
		if err != nil {
			return nil, err
		}
		if err := d.May(d.providerARN(issuer)); err != nil {
			return nil, err
		}
		if old != nil {
			return nil, fail(EntityAlreadyExists, "Provider with url %s already exists.", q.Url)
		}
		// Name holds the issuer's URL without its scheme, and Path holds the scheme. Names are unique
		// without regard to case, like host names.
		row := &metapb.IdentityRow{
			Id: newID("OIDC"), Kind: object.KindProvider, Name: issuer, Path: scheme + "://", CreatedMs: now(),
			ClientIds: q.ClientIDList, Thumbprints: q.ThumbprintList,
		}
		if err := setTags(row, q.Tags); err != nil {
			return nil, err
		}
		d.Put(row)
		return struct{ OpenIDConnectProviderArn string }{d.providerARN(issuer)}, nil
	}),
	newAction("GetOpenIDConnectProvider", func(d *Draft, q *providerRequest) (any, error) {
		row, err := d.findProvider(q.OpenIDConnectProviderArn)
		if err != nil {
			return nil, err
		}
		return struct {
			Url                          string
			ClientIDList, ThumbprintList []string
			CreateDate                   Time
			Tags                         []Tag `json:",omitempty"`
		}{row.Name, row.ClientIds, row.Thumbprints, Time(row.CreatedMs), tagsOf(row)}, nil
	}),
	newListing("ListOpenIDConnectProviders", func(d *Draft, _ *struct{}) (any, error) {
		type entry struct{ Arn string }
		all := []entry{}
		for after := ""; ; {
			rows, more, err := d.Page(object.KindProvider, after, pageMax)
			if err != nil {
				return nil, err
			}
			for _, row := range rows {
				all, after = append(all, entry{d.providerARN(row.Name)}), row.Name
			}
			if !more {
				break
			}
		}
		return struct{ OpenIDConnectProviderList []entry }{all}, d.May(d.providerARN("*"))
	}),
	newAction("DeleteOpenIDConnectProvider", func(d *Draft, q *providerRequest) (any, error) {
		row, err := d.findProvider(q.OpenIDConnectProviderArn)
		if err != nil {
			return nil, err
		}
		d.Delete(row.Id)
		return nil, nil
	}),
	newAction("AddClientIDToOpenIDConnectProvider", func(d *Draft, q *providerRequest) (any, error) {
		row, err := d.findProvider(q.OpenIDConnectProviderArn)
		switch {
		case err != nil || slices.Contains(row.ClientIds, q.ClientID):
			return nil, err
		case q.ClientID == "" || len(q.ClientID) > issuerMax:
			return nil, fail(ValidationError, "A client id has 1 to %d characters.", issuerMax)
		case len(row.ClientIds) >= clientIDsMax:
			return nil, fail(LimitExceeded, "A provider has at most %d client ids.", clientIDsMax)
		}
		row.ClientIds = append(row.ClientIds, q.ClientID)
		d.Put(row)
		return nil, nil
	}),
	newAction("RemoveClientIDFromOpenIDConnectProvider", func(d *Draft, q *providerRequest) (any, error) {
		row, err := d.findProvider(q.OpenIDConnectProviderArn)
		if err != nil {
			return nil, err
		}
		row.ClientIds = without(row.ClientIds, q.ClientID)
		d.Put(row)
		return nil, nil
	}),
	newAction("UpdateOpenIDConnectProviderThumbprint", func(d *Draft, q *providerRequest) (any, error) {
		row, err := d.findProvider(q.OpenIDConnectProviderArn)
		if err != nil {
			return nil, err
		}
		if len(q.ThumbprintList) > thumbprintsMax {
			return nil, fail(LimitExceeded, "A provider has at most %d thumbprints.", thumbprintsMax)
		}
		row.Thumbprints = q.ThumbprintList
		d.Put(row)
		return nil, nil
	}),
}
