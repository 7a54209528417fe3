import { execSync } from "node:child_process";
import { defineConfig } from "@playwright/test";

const chromium = process.env.CHROMIUM ?? execSync("command -v chromium || command -v google-chrome").toString().trim();

export default defineConfig({
  outputDir: "../../bin/console-results",
  // The default run has time for the main user tasks, the guards and the views.
  testIgnore: process.env.MINIKV_TEST_FULL ? [] : /(environments|keys|limits|live|objects|signin|uploads)\.spec\.ts$/,
  reporter: [["list"], ["./harness/failures.ts"]],
  workers: 1,
  forbidOnly: !!process.env.CI,
  timeout: 180_000,
  expect: { timeout: 30_000 },
  use: {
    actionTimeout: 30_000,
    screenshot: "only-on-failure",
    viewport: { width: 1440, height: 900 },
    locale: "en-US",
    contextOptions: { reducedMotion: "reduce" },
    timezoneId: "UTC",
    launchOptions: {
      executablePath: chromium,
      // Names that end in .test are this machine, and no other name resolves.
      args: [
        "--disable-gpu",
        "--disable-quic",
        "--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost",
      ],
    },
  },
});
