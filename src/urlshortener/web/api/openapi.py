"""Generates the OpenAPI document with FastAPI, and corrects it so that client generators produce better code."""

import re
from collections.abc import Sequence
from typing import Any

from fastapi import FastAPI
from fastapi.openapi.utils import get_openapi
from fastapi.routing import APIRoute
from starlette.routing import BaseRoute

from urlshortener.web.api.problem_schema import PROBLEM_SCHEMA
from urlshortener.web.auth import SECURITY_SCHEMES


def operation_id(route: APIRoute) -> str:
    """Return the id of an operation, which names a method in generated clients: `listLinks` for `list_links`."""
    return re.sub("_([a-z])", lambda found: found[1].upper(), route.name)


def document(app: FastAPI, routes: Sequence[BaseRoute]) -> dict[str, Any]:
    """Generate the document of these routes of the application."""
    generated = get_openapi(
        title=app.title,
        version=app.version,
        description=app.description,
        license_info=app.license_info,
        servers=app.servers,
        tags=app.openapi_tags,
        routes=routes,
    )
    components = generated["components"]
    components["securitySchemes"] = SECURITY_SCHEMES
    components["schemas"]["Problem"] = PROBLEM_SCHEMA
    for operations in generated["paths"].values():
        for method, operation in operations.items():
            _use_docstring(operation)
            _describe_roles(method, operation)
            _remove_validation_error(operation["responses"])
    for unused in ("HTTPValidationError", "ValidationError"):
        components["schemas"].pop(unused, None)
    _remove_null_defaults(generated)
    return generated


def _use_docstring(operation: dict[str, Any]) -> None:
    """Use the first sentence of the docstring as the summary, and the rest as the description."""
    summary, _, description = operation.pop("description").partition("\n\n")
    operation["summary"] = summary.removesuffix(".")
    if description:
        operation["description"] = description


def _describe_roles(method: str, operation: dict[str, Any]) -> None:
    """List the allowed roles in the description of the 403 response. The services enforce them."""
    if "403" not in operation["responses"]:
        return
    if operation["tags"][0] in ("keys", "people"):
        roles = "`admin`"
    elif method == "get":
        roles = "`viewer`, `editor` or `admin`"
    elif operation["operationId"] in ("createLink", "createLinks"):
        roles = "`creator`, `editor` or `admin`"
    else:
        roles = "`editor` or `admin`"
    operation["responses"]["403"]["description"] = f"The API key must have the role {roles} (error `FORBIDDEN`)."


def _remove_validation_error(responses: dict[str, Any]) -> None:
    """Remove the error that FastAPI adds to routes with parameters. It is never sent."""
    if "application/json" in responses.get("422", {}).get("content", {}):
        del responses["422"]


def _remove_null_defaults(schema: Any) -> None:
    """Remove `default: null`, because some client generators treat fields with a default as required."""
    if isinstance(schema, dict):
        if "default" in schema and schema["default"] is None:
            del schema["default"]
        for part in schema.values():
            _remove_null_defaults(part)
    elif isinstance(schema, list):
        for part in schema:
            _remove_null_defaults(part)
