import uuid

from django.db import models


class Product(models.Model):
    id = models.UUIDField(primary_key=True, default=uuid.uuid4)
    attributes = models.JSONField(default=dict)
    price = models.DecimalField(max_digits=8, decimal_places=2)
    replaces = models.ForeignKey('self', null=True, on_delete=models.SET_NULL)
    photo = models.BinaryField(null=True)


class Order(models.Model):
    customer = models.ForeignKey('auth.User', on_delete=models.CASCADE)
    products = models.ManyToManyField(Product)
    quantity = models.PositiveIntegerField(default=1)
    paid = models.BooleanField(default=False)
    placed = models.DateTimeField(null=True)
    day = models.DateField(null=True)
    slot = models.TimeField(null=True)
    warranty = models.DurationField(null=True)
    address = models.GenericIPAddressField(null=True)
