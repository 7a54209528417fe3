package objectcmd

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsmiddleware "github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// Names of S3's headers.
const (
	MetaPrefix    = "X-Amz-Meta-"
	TaggingHeader = "X-Amz-Tagging"
)

// ContentHeaders are the standard headers that an object stores.
var ContentHeaders = []string{"Content-Type", "Cache-Control", "Content-Disposition", "Content-Encoding", "Content-Language"}

// isStored reports whether a header is a content header or user metadata, which a copy inherits.
func isStored(name string) bool {
	isContent := slices.Contains(ContentHeaders, name) || name == "Expires" || name == "X-Amz-Website-Redirect-Location"
	return isContent || strings.HasPrefix(name, MetaPrefix)
}

// StoredHeaders returns the content headers and user metadata of a GET or HEAD response.
func StoredHeaders(response middleware.Metadata) http.Header {
	h := http.Header{}
	if raw, ok := awsmiddleware.GetRawResponse(response).(*smithyhttp.Response); ok {
		for name, values := range raw.Header {
			if isStored(name) {
				h.Set(name, strings.Join(values, ","))
			}
		}
	}
	return h
}

// EncodeTags returns the value of TaggingHeader.
func EncodeTags(tags []types.Tag) string {
	values := url.Values{}
	for _, t := range tags {
		values.Set(aws.ToString(t.Key), aws.ToString(t.Value))
	}
	return values.Encode()
}

// Optional returns a pointer to text, or nil if text is empty.
func Optional(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}

// withHeaders adds headers to the requests that create an object.
func withHeaders(h http.Header) func(*s3.Options) {
	return onOperations(func(stack *middleware.Stack) (err error) {
		for name := range h {
			err = errors.Join(err, smithyhttp.SetHeaderValue(name, h.Get(name))(stack))
		}
		return err
	}, "PutObject", "CreateMultipartUpload", "CopyObject", "RenameObject")
}

func onOperations(change func(*middleware.Stack) error, names ...string) func(*s3.Options) {
	return func(o *s3.Options) {
		o.APIOptions = append(o.APIOptions, func(stack *middleware.Stack) error {
			if !slices.Contains(names, stack.ID()) {
				return nil
			}
			return change(stack)
		})
	}
}
