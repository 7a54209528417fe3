package transfer

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"

	"minikv/internal/client/s3client"
)

// Keys are static credentials for an S3 server.
type Keys struct{ AccessKey, SecretKey, SessionToken string }

// Provider returns a provider of these keys, or of anonymous credentials if the access key is
// empty.
func (k Keys) Provider() aws.CredentialsProvider {
	return s3client.Static(k.AccessKey, k.SecretKey, k.SessionToken)
}

// FromAWS looks for credentials as the AWS CLI does, in the environment and in profiles. It never
// queries the EC2 instance metadata service. If it finds none, it returns anonymous credentials, or
// an error if a profile was named.
func FromAWS(ctx context.Context, profile string) (aws.CredentialsProvider, error) {
	options := []func(*config.LoadOptions) error{config.WithEC2IMDSClientEnableState(imds.ClientDisabled)}
	if profile != "" {
		options = append(options, config.WithSharedConfigProfile(profile))
	}
	cfg, err := config.LoadDefaultConfig(ctx, options...)
	if err == nil && cfg.Credentials != nil {
		if _, err = cfg.Credentials.Retrieve(ctx); err == nil {
			return cfg.Credentials, nil
		}
	}
	if profile != "" || os.Getenv("AWS_PROFILE") != "" || ctx.Err() != nil {
		return nil, fmt.Errorf("credentials: %w", errors.Join(err, ctx.Err()))
	}
	return aws.AnonymousCredentials{}, nil
}
