# For a tag such as v1.2.3 or v1.2.3-rc.1, this workflow runs the tests and publishes a release with
# its packages, images and Helm chart.
name: release
on:
  push:
    tags: ["v[0-9]*"]
permissions:
  contents: write # to create the release
  packages: write # to push the images
jobs:
  release:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the tests build earlier releases from their commits
      - uses: actions/setup-go@v7
        with: # the newest patch release; go.mod names only the oldest that works
          go-version: "1.27"
          check-latest: true
      - uses: mamba-org/setup-micromamba@v3 # .ci/run then installs programs instead of compiling them
      - run: make vulncheck
      - run: bash .ci/run
      - run: make packages
      - name: Images, for the registry and as files
        run: |
          docker login ghcr.io -u "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          make image PUSH="ghcr.io/${GITHUB_REPOSITORY,,}"
          make image-minio PUSH="ghcr.io/${GITHUB_REPOSITORY,,}-minio"
      - name: The Helm chart, which names these images
        run: |
          sed -i "s|repository: minikv$|repository: ghcr.io/${GITHUB_REPOSITORY,,}|" deploy/helm/minikv/values.yaml
          helm package deploy/helm/minikv -d bin/packages --version "${GITHUB_REF_NAME#v}" --app-version "$GITHUB_REF_NAME"
      - run: |
          gh release create "$GITHUB_REF_NAME" bin/packages/* bin/*-image-*.tar --verify-tag --generate-notes \
            ${{ contains(github.ref_name, '-') && '--prerelease' || '' }}
