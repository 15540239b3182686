// Shows the OpenAPI document in the system color scheme. The viewer does not support WebSocket frames, so they are passed to it as
// webhooks: messages with a schema and no path.

const viewer = document.querySelector('rapi-doc');
const isDark = matchMedia('(prefers-color-scheme: dark)');

const LIGHT = { theme: 'light', 'primary-color': '#1e5aa8', 'nav-bg-color': '#f4f6f9', 'bg-color': '#ffffff' };
const DARK = { theme: 'dark', 'primary-color': '#8fbdf5', 'nav-bg-color': '#1b212a', 'bg-color': '#12161c' };

const FRAMES = { ServerFrame: 'frames from the server', ClientFrame: 'frames from the client' };

// Frames have no response and no method.
const STYLE = `
    api-request[webhook='true'] ~ api-response { display: none; }
    .nav-bar-path[data-content-id$='-frame'] span span { display: none; }
    #api-info { margin-left: 0 !important; }
    @container (max-width: 767px) { .section-gap--read-mode { padding: 12px; } }
`;

function applyTheme() {
    for (const [name, value] of Object.entries(isDark.matches ? DARK : LIGHT)) {
        viewer.setAttribute(name, value);
    }
}

function withFrames(spec) {
    const { schemas } = spec.components;
    // Otherwise, the viewer generates ids from the pattern.
    schemas.UserId.examples = ['bob'];
    spec.webhooks = {};
    const tags = Object.entries(FRAMES).map(([union, name]) => ({ name, description: schemas[union].description }));
    spec.tags.splice(spec.tags.findIndex(({ name }) => name === 'presence') + 1, 0, ...tags);
    for (const [union, tag] of Object.entries(FRAMES)) {
        for (const schema of schemas[union].oneOf) {
            const frame = schemas[schema.$ref.split('/').pop()];
            const type = frame.properties.type.const;
            const requestBody = { content: { 'application/json': { schema } } };
            const shown = { tags: [tag], summary: type, description: frame.description, requestBody, responses: {} };
            spec.webhooks[`${type} frame`] = { post: shown };
        }
    }
    return spec;
}

applyTheme();
isDark.addEventListener('change', applyTheme);
const spec = await (await fetch('/openapi.json')).json();
await customElements.whenDefined('rapi-doc');
const style = new CSSStyleSheet();
style.replaceSync(STYLE);
viewer.shadowRoot.adoptedStyleSheets.push(style);
await viewer.loadSpec(withFrames(spec));
