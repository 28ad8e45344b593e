// Takes the manual's screenshots from a sandbox of three nodes: node screenshots.js BINARY DIRECTORY
import { execSync, spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import { chromium } from "playwright-core";

const [binary, directory] = process.argv.slice(2);
if (!directory) throw new Error("usage: node screenshots.js BINARY DIRECTORY");

// addresses returns the URLs of the start page and the console from a sandbox's banner.
async function addresses(sandbox) {
  const urls = {};
  for await (const line of createInterface(sandbox.stdout)) {
    const [name, url] = line.trim().split(/ +/);
    urls[name] = url;
    if (urls.browse && urls.console) return urls;
  }
  throw new Error("the sandbox did not start");
}

const browser = await chromium.launch({
  executablePath: execSync("command -v chromium").toString().trim(),
  args: ["--disable-gpu", "--disable-lcd-text", "--no-first-run", "--disable-background-networking"],
});
// The HTTP ports are fixed, because the status does not resolve port 0.
const ports = ["--http", "127.0.0.1:18080", "--grpc", "127.0.0.1:0", "--admin", "127.0.0.1:0"];
const sandbox = spawn(binary, ["dev", "--nodes", "3", "--shards", "6", ...ports], { stdio: ["ignore", "pipe", "inherit"] });
try {
  const urls = await addresses(sandbox);
  const page = await browser.newPage({ viewport: { width: 1600, height: 1060 }, reducedMotion: "reduce" });
  page.setDefaultTimeout(120_000);
  await page.goto(urls.browse);
  await page.getByRole("button", { name: "open a full record" }).click();
  await page.locator(".band").waitFor();
  const consent = page.getByRole("button", { name: "They agree" });
  if (await consent.count()) await consent.click();
  await page.locator(".allergic").waitFor();
  await page.waitForLoadState();
  await page.evaluate(() => scrollTo(0, 0));
  await page.screenshot({ path: `${directory}/record-view.png` });

  await page.goto(urls.console);
  await page.locator(".verdict:not(.at-risk, .down)").waitFor();
  const { nodes } = await (await fetch(new URL("/cluster/v1/status", urls.console))).json();
  for (const end = Date.now() + 75_000; Date.now() < end; await setTimeout(100)) { // fills the last minute with reads
    for (const { addresses } of nodes) {
      const url = `http://${addresses.http}/personal-demographics/FHIR/R4/Patient/9995000008`;
      await (await fetch(url, { headers: { "X-Request-ID": randomUUID() } })).text();
    }
  }
  await page.screenshot({ path: `${directory}/console.png` });
} finally {
  sandbox.kill();
  await browser.close();
}
