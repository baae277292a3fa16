// Amazon's SDK for JavaScript, with its default addressing and checksums. The argument is the
// endpoint, and the environment has the access key. Every host name resolves to loopback.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import http from "node:http";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import * as sdk from "@aws-sdk/client-s3";
import { Upload } from "@aws-sdk/lib-storage";
import { createPresignedPost } from "@aws-sdk/s3-presigned-post";
import { getSignedUrl } from "@aws-sdk/s3-request-presigner";

const Bucket = "media";
const endpoint = process.argv[2];
const hosts = new Set();
const agent = new http.Agent({
  lookup(host, options, done) {
    hosts.add(host);
    if (options.all) done(null, [{ address: "127.0.0.1", family: 4 }]);
    else done(null, "127.0.0.1", 4);
  },
});
const s3 = new sdk.S3({ endpoint, region: "us-east-1", requestHandler: { httpAgent: agent } });

async function read(Key, more = {}) {
  return buffer((await s3.getObject({ Bucket, Key, ...more })).Body);
}

// Sends what `fetch` would send, through our agent.
async function send(url, options = {}) {
  const request = new Request(url, options);
  const body = Buffer.from(await request.arrayBuffer());
  const headers = { ...Object.fromEntries(request.headers), "content-length": body.length };
  const response = await new Promise((resolve, reject) => {
    const sent = http.request(url, { agent, method: request.method, headers }, resolve);
    sent.on("error", reject).end(body);
  });
  return { status: response.statusCode, headers: response.headers, body: await buffer(response) };
}

const checks = {
  async objects() {
    const Key = "logs/a b+é.txt";
    await s3.putObject({ Bucket, Key, Body: "hello", ContentType: "text/x", Metadata: { a: "b" } });
    const head = await s3.headObject({ Bucket, Key });
    assert.deepEqual([head.ContentType, head.Metadata], ["text/x", { a: "b" }]);
    assert.ok(head.$metadata.requestId);
    assert.equal(`${await read(Key, { Range: "bytes=1-3" })}`, "ell");
    const CopySource = `${Bucket}/${encodeURIComponent(Key)}`;
    await s3.copyObject({ Bucket, Key: "copy", CopySource });
    assert.equal(`${await read("copy")}`, "hello");
    await assert.rejects(read("absent"), sdk.NoSuchKey);
  },

  async streams() {
    const data = randomBytes(200_000);
    const Body = Readable.from([data]);
    await s3.putObject({ Bucket, Key: "stream", Body, ContentLength: data.length });
    assert.deepEqual(await read("stream"), data);
  },

  async parts() {
    const Body = randomBytes(11 * 2 ** 20);
    await new Upload({ client: s3, params: { Bucket, Key: "large", Body } }).done();
    assert.ok(Body.equals(await read("large")));
    assert.ok(Body.subarray(10 * 2 ** 20).equals(await read("large", { PartNumber: 3 })));
    // MinIO refuses the space that the SDK puts between several attributes.
    const ObjectAttributes = ["ObjectParts"];
    const found = await s3.getObjectAttributes({ Bucket, Key: "large", ObjectAttributes });
    assert.equal(found.ObjectParts.TotalPartsCount, 3);
  },

  async links() {
    const where = { Bucket, Key: "linked" };
    const put = await getSignedUrl(s3, new sdk.PutObjectCommand(where));
    assert.equal((await send(put, { method: "PUT", body: "by link" })).status, 200);
    const get = new sdk.GetObjectCommand({ ...where, ResponseContentDisposition: "attachment" });
    const { body, headers } = await send(await getSignedUrl(s3, get));
    assert.deepEqual([`${body}`, headers["content-disposition"]], ["by link", "attachment"]);
  },

  async forms() {
    const Conditions = [["content-length-range", 1, 10]];
    const { url, fields } = await createPresignedPost(s3, { Bucket, Key: "form", Conditions });
    async function post(text) {
      const body = new FormData();
      for (const [name, value] of Object.entries(fields)) body.append(name, value);
      body.append("file", new Blob([text]), "a.txt");
      return (await send(url, { method: "POST", body })).status;
    }
    assert.deepEqual([await post("by form"), await post("more than ten bytes")], [204, 400]);
    assert.equal(`${await read("form")}`, "by form");
  },

  async versions() {
    await s3.putBucketVersioning({ Bucket, VersioningConfiguration: { Status: "Enabled" } });
    const { VersionId } = await s3.putObject({ Bucket, Key: "kept", Body: "first" });
    assert.ok((await s3.deleteObject({ Bucket, Key: "kept" })).DeleteMarker);
    assert.equal(`${await read("kept", { VersionId })}`, "first");
  },

  async emptying() {
    const { Versions, DeleteMarkers = [] } = await s3.listObjectVersions({ Bucket });
    const all = [...Versions, ...DeleteMarkers];
    const Objects = all.map(({ Key, VersionId }) => ({ Key, VersionId }));
    assert.equal((await s3.deleteObjects({ Bucket, Delete: { Objects } })).Errors, undefined);
    await s3.deleteBucket({ Bucket });
  },

  async addressing() {
    assert.deepEqual([...hosts], [`${Bucket}.${new URL(endpoint).hostname}`]);
  },
};

await s3.createBucket({ Bucket });
for (const [name, check] of Object.entries(checks)) {
  try {
    await check();
    console.log(`ok ${name}`);
  } catch (error) {
    console.log(`not ok ${name}: ${error.stack}`);
    process.exitCode = 1;
  }
}
