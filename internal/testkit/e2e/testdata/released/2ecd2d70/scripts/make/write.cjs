// Writes the fixture's values with the CommonJS entry of the JavaScript client. build.py runs it from the project's root.
const { createClient } = require(`${process.cwd()}/clients/js/cjs/node.js`);

(async () => {
  const db = createClient({ endpoints: process.argv.slice(2) });
  const values = { text: "grüß", bytes: Uint8Array.of(0, 255), json: { big: 2n ** 62n, float: 2 ** 60, list: [1.5, null] } };
  for (const [key, value] of Object.entries(values)) await db.bucket("commonjs").put(key, value);
  db.close();
})();
