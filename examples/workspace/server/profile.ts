// The names and pictures of the identity provider's users.

/** The standard `name` and `picture` claims. A real provider links to a photo. */
export function profileClaims(user: string): { name: string; picture: string } {
  const initial = user.toUpperCase().charCodeAt(0);
  const hue = (user.charCodeAt(0) * 137) % 360;
  const svg = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 34 34">
<rect width="34" height="34" fill="oklch(0.55 0.13 ${String(hue)})"/>
<text x="17" y="22" fill="white" text-anchor="middle" style="font: bold 15px system-ui">&#${String(initial)};</text></svg>`;
  return { name: String.fromCharCode(initial) + user.slice(1), picture: `data:image/svg+xml;base64,${btoa(svg)}` };
}
